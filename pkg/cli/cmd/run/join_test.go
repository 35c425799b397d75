package run

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
)

// parse returns the options of a command line, with the flags that the variables set.
func parse(t *testing.T, line string, env ...string) (got *runOptions, err error) {
	t.Helper()
	streams, _, _, _ := iostreams.Test()
	cmd := newCmd(cmdutil.NewFactory(env, streams), func(_ context.Context, o *runOptions) error {
		got = o
		return nil
	})
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		return cmdutil.BindFlags(cmd, env, func() (string, error) { return "", io.EOF })
	}
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	cmd.SetArgs(strings.Fields(line))
	err = cmd.ExecuteContext(t.Context())
	return got, err
}

func TestJoinRefusesFlags(t *testing.T) {
	for line, want := range map[string]string{
		"--join":                                "--join needs --app-id",
		"--join -a shop --resources-path .":     "--resources-path does not work with --join: the app uses the components of the cluster",
		"--join -a shop --log-level debug":      "--log-level does not work with --join: the sidecar runs in the cluster",
		"--join -a shop --allowed-origins *":    "--allowed-origins does not work with --join",
		"--join -a shop --config ./config.yaml": "--config is the name of a Configuration in the cluster",
		"--join -a shop --take some":            "marked",
		"-a shop --session fix":                 "--session needs --join",
		"-f . --namespace web":                  "--namespace needs --kubernetes or --join",
	} {
		_, err := parse(t, line)
		require.ErrorContains(t, err, want, line)
	}
}

func TestJoinFlags(t *testing.T) {
	env := []string{"DAPR_JOIN=true", "DAPR_TAKE=all", "DAPR_NAMESPACE=web", "DAPR_LOG_LEVEL=debug", "DAPR_CONFIG=config.yaml"}
	got, err := parse(t, "-a shop", env...)
	require.NoError(t, err)
	require.False(t, got.join.on)

	got, err = parse(t, "--join -k -a shop", env...)
	require.NoError(t, err)
	require.Equal(t, joinOptions{on: true, take: "marked", namespace: "web"}, got.join)

	got, err = parse(t, "--join -f . --session fix --context staging shop")
	require.NoError(t, err)
	require.Empty(t, got.warnings)
	require.Equal(t, []string{"shop"}, got.only)
}

func TestJoinTakesOneAppOfARunFile(t *testing.T) {
	dir := t.TempDir()
	const file = "version: 1\napps:\n- {appID: front, appDirPath: .}\n- {appID: shop, appDirPath: ., appPort: 3000, restart: always, env: {A: b}}\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "dapr.yaml"), []byte(file), 0o600))
	t.Chdir(dir)
	home := "DAPR_RUNTIME_PATH=" + dir
	opts, err := parse(t, "--join -f .", home)
	require.NoError(t, err)
	_, err = opts.joinedApp()
	require.ErrorContains(t, err, `name it, as in "dapr run --join -f . front"`)

	opts, err = parse(t, "--join -f . shop", home, "HOME="+dir, "USERPROFILE="+dir)
	require.NoError(t, err)
	o, err := opts.joinedApp()
	require.NoError(t, err)
	require.Equal(t, []any{"shop", 3000, "always"}, []any{o.AppID, o.AppPort, string(o.Restart)})
	require.Subset(t, o.Env, []string{home, "A=b"})
}

func TestSessionName(t *testing.T) {
	hello, err := joinOptions{take: takeAll}.hello("Test.User", "laptop")
	require.NoError(t, err)
	require.Equal(t, joinapi.Hello{Name: "test-user", User: "Test.User", Host: "laptop", TakeAll: true}, hello)
	_, err = joinOptions{}.hello("开发", "laptop")
	require.ErrorContains(t, err, "choose one with --session")
	_, err = joinOptions{session: "Cart Fix"}.hello("dev", "laptop")
	require.ErrorContains(t, err, "--session: the session name")
}
