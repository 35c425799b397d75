package runfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"
)

const oneApp = "version: 1\napps:\n- appDirPath: node\n"

func inUTF16(t *testing.T, text string) string {
	t.Helper()
	text, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(strings.ReplaceAll(text, "\n", "\r\n"))
	require.NoError(t, err)
	return text
}

func TestFormsOfRunFiles(t *testing.T) {
	for text, warning := range map[string]string{
		"version: 1.0\napps: [{appDirPath: node}]":   "",
		inUTF16(t, oneApp):                           "",
		"---\n# note\n---\n" + oneApp + "---\n":      "",
		"x-v: &v {A: b}\n" + oneApp + "  env: *v\n":  "",
		oneApp + "  daprHTTPMaxRequestSize: 4\n":     "dapr.yaml:4: apps[0].daprHTTPMaxRequestSize: unknown field",
		oneApp + "  command: [a]\n  comand: [b]\n":   "dapr.yaml:5: apps[0].comand: unknown field",
		oneApp + "---\n" + oneApp + "---\n" + oneApp: "dapr.yaml:5: ",
	} {
		file, err := Source{Path: write(t, text)}.Read(nil)
		require.NoError(t, err, text)
		require.Len(t, file.Apps, 1, text)
		if warning == "" {
			require.Empty(t, file.Warnings, text)
			continue
		}
		require.Len(t, file.Warnings, 1, text)
		require.ErrorContains(t, file.Warnings[0], warning)
	}
}

func TestOtherNamesOfRunFiles(t *testing.T) {
	for _, name := range []string{"dapr.yml", "Dapr.YAML"} {
		dir := filepath.Dir(write(t, oneApp))
		path := filepath.Join(dir, name)
		require.NoError(t, os.Rename(filepath.Join(dir, Name), path))
		for _, given := range []string{dir, path} {
			file, err := Source{Path: given}.Read(nil)
			require.NoError(t, err)
			require.Equal(t, path, file.Path)
			toStop, err := Source{Path: given}.AbsolutePath()
			require.NoError(t, err)
			require.Equal(t, path, toStop)
		}
	}
}

func TestEnvFileFromWindows(t *testing.T) {
	t.Setenv("SHOP", "hats")
	path := write(t, oneApp+"  envFile: a, b.env\n- {appID: b, appDirPath: node, envFile: ['a, b.env']}")
	env := filepath.Join(filepath.Dir(path), "node", "a, b.env")
	require.NoError(t, os.WriteFile(env, []byte(inUTF16(t, "A=$SHOP#1\nB=my$Secret7\n")), 0o600))
	file, err := Source{Path: path}.Read(nil)
	require.NoError(t, err)
	for _, app := range file.Apps {
		require.Equal(t, []string{"A=hats#1", "B=my$Secret7"}, app.Env)
	}
	require.Len(t, file.Warnings, 1)
	require.ErrorContains(t, file.Warnings[0], "a, b.env:2: B has a $")
}

func TestLimitsOfRunFiles(t *testing.T) {
	for want, more := range map[string]string{
		"1001 apps are too many": strings.Repeat("- appDirPath: node\n", maxApps),
		"the file is too large":  "#" + strings.Repeat(" ", 9<<20),
		"nested too deeply":      "  command: " + strings.Repeat("[", 500) + strings.Repeat("]", 500),
	} {
		_, err := Source{Path: "-", Stdin: strings.NewReader(oneApp + more)}.Read(nil)
		require.ErrorContains(t, err, want)
	}
}
