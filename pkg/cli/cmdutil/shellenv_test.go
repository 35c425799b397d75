//go:build !windows

package cmdutil_test

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestShellsGetTheValuesUnchanged(t *testing.T) {
	const value = "it's \"$HOME\" $(echo a) `echo b` \\ !! ’“é😀”\n\tsecond line"
	const show = `sh -c 'printf "%s|%s" "$ODD" "${GONE-unset}"'`
	pwsh, _ := exec.LookPath("pwsh")
	for _, c := range []struct {
		shell   string
		command []string
	}{
		{cmdutil.ShellSh, []string{"sh", "-c", `eval "$(cat "$SCRIPT")"; ` + show}},
		{cmdutil.ShellSh, []string{"zsh", "-fc", `eval "$(cat "$SCRIPT")"; ` + show}},
		{cmdutil.ShellPowerShell, []string{cmp.Or(pwsh, "../../../.cache/bin/pwsh"), "-NoProfile", "-Command", `cat $env:SCRIPT | Invoke-Expression; ` + show}},
	} {
		t.Run(filepath.Base(c.command[0]), func(t *testing.T) {
			if c.command[0] != "sh" {
				tier.Second(t, "needs another shell")
			}
			if _, err := exec.LookPath(c.command[0]); err != nil {
				t.Skip("run make deps")
			}
			script, skipped := cmdutil.EnvScript(c.shell, map[string]string{"ODD": value, "GONE": "", "a;b": "1"})
			assert.Equal(t, []string{"a;b"}, skipped)
			file := filepath.Join(t.TempDir(), "script")
			require.NoError(t, os.WriteFile(file, []byte(script), 0o600))
			cmd := exec.Command(c.command[0], c.command[1:]...)
			cmd.Env = append(os.Environ(), "SCRIPT="+file, "GONE=old", "DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1", "POWERSHELL_TELEMETRY_OPTOUT=1")
			out, err := cmd.CombinedOutput()
			require.NoError(t, err, "%s", out)
			assert.Equal(t, value+"|unset", string(out))
		})
	}
}
