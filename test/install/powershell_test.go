//go:build linux

package install

import (
	"archive/zip"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// loggingDapr is like fakeDapr, and also adds its arguments to the file $DAPR_CALLS.
const loggingDapr = `#!/bin/sh
echo "$*" >>"${DAPR_CALLS:-/dev/null}"
printf 'CLI version: 1.2.3 \nRuntime version: n/a\n'
`

// newMirrorForAll is like newMirror, but its release 1.2.3 has loggingDapr, also for Windows.
func newMirrorForAll(t *testing.T) *mirror {
	t.Helper()
	var zipped bytes.Buffer
	w := zip.NewWriter(&zipped)
	header := &zip.FileHeader{Name: "dapr.exe"}
	header.SetMode(0o755)
	file, err := w.CreateHeader(header)
	require.NoError(t, err)
	_, err = file.Write([]byte(loggingDapr))
	require.NoError(t, err)
	require.NoError(t, w.Close())

	m := newMirror(t)
	publish(t, m.directory, "1.2.3", map[string][]byte{archiveName: archive(t, []byte(loggingDapr)), "dapr_windows_amd64.zip": zipped.Bytes()})
	return m
}

// addPowerShell gives the user pwsh, and changes a copy of install.ps1 so that it runs on Linux.
func (p *user) addPowerShell(t *testing.T, installer string) {
	t.Helper()
	pwsh, err := exec.LookPath("pwsh")
	if err != nil {
		pwsh, err = filepath.Abs("../../.cache/bin/pwsh")
		require.NoError(t, err)
		require.FileExists(t, pwsh, "run make deps")
	}
	p.addProgram(t, "pwsh", `exec "$PWSH" "$@"`)
	p.env = append(p.env, "PWSH="+pwsh, "HOME="+t.TempDir(), "TERM=dumb", "DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1",
		"POWERSHELL_TELEMETRY_OPTOUT=1", "POWERSHELL_UPDATECHECK=Off")

	text := readFile(t, installer)
	for windows, linux := range map[string]string{
		"-not $IsWindows": "$false",
		"[Microsoft.Win32.Registry]::GetValue($machine, 'PROCESSOR_ARCHITECTURE', $null)": "'AMD64'",
		// The default view wraps and decorates messages.
		"\n& {\n": "\ntrap { [Console]::Error.WriteLine($_.Exception.Message); exit 1 }\n& {\n",
	} {
		require.Contains(t, text, windows)
		text = strings.Replace(text, windows, linux, 1)
	}
	require.NoError(t, os.WriteFile(installer, []byte(text), 0o644))
}

// installWithPowerShell runs the user's script, a copy of install.ps1, and returns its output.
func (p *user) installWithPowerShell(t *testing.T, args ...string) (string, error) {
	t.Helper()
	p.addPowerShell(t, p.script)
	out, err := p.command(t, filepath.Join(p.path, "pwsh"), append([]string{"-NoProfile", "-NonInteractive", "-File", p.script}, args...)...).CombinedOutput()
	t.Logf("%s", out)
	return string(out), err
}
