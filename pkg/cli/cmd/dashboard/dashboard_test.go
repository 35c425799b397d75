package dashboard_test

import (
	"context"
	"net/http"
	"net/http/cookiejar"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubetest"
	"github.com/hyperdapr/dapr/pkg/cli/cmd/dashboard"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func start(ctx context.Context, env cmdutil.Env, args ...string) (out *iostreams.Buffer, ended chan error) {
	streams, _, out, _ := iostreams.Test()
	cmd := dashboard.NewCmdDashboard(cmdutil.NewFactory(env, streams))
	cmd.SetArgs(args)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	ended = make(chan error, 1)
	go func() { ended <- cmd.ExecuteContext(ctx) }()
	return out, ended
}

func TestWrongFlags(t *testing.T) {
	for want, args := range map[string][]string{
		"use localhost or an IP address": {"--address", "somewhere"},
		"from 0 to 65535":                {"--port", "70000"},
		"not both":                       {"--read-only", "--allow-changes"},
		"leave out --kubernetes":         {"--kept", "-k"},
		"no app has run in":              {"--kept", "--port", "0"},
	} {
		_, ended := start(t.Context(), cmdutil.Env{"DAPR_RUNTIME_PATH=" + t.TempDir()}, args...)
		assert.ErrorContains(t, <-ended, want)
	}
}

func TestClusterIsReadOnlyByDefault(t *testing.T) {
	env := cmdutil.Env{"KUBECONFIG=" + kubetest.New(t).Kubeconfig}
	for flag, want := range map[string]int{"--no-browser": http.StatusForbidden, "--allow-changes": http.StatusOK} {
		ctx, stop := context.WithCancel(t.Context())
		out, ended := start(ctx, env, "-k", "--port", "0", flag)
		// VS Code's Dapr extension waits for this line.
		printed := regexp.MustCompile(`(?m)^Dapr Dashboard running on (http://127\.0\.0\.1:\d+)/(\?token=\w+)\n`)
		eventually.True(t, func() bool { return printed.MatchString(out.String()) }, "the command prints its address")
		address := printed.FindStringSubmatch(out.String())
		jar, err := cookiejar.New(nil)
		require.NoError(t, err)
		browser := &http.Client{Jar: jar}
		res, err := browser.Get(address[1] + "/app" + address[2])
		require.NoError(t, err)
		res.Body.Close()
		action, err := res.Request.URL.Parse("app-restart?id=shop")
		require.NoError(t, err)
		res, err = browser.PostForm(action.String(), nil) // it only asks
		require.NoError(t, err)
		res.Body.Close()
		assert.Equal(t, want, res.StatusCode, flag)
		stop()
		require.NoError(t, <-ended)
	}
}
