package logoutput_test

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/telemetry/logoutput"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func parse(args ...string) (*logoutput.Flags, error) {
	f, fs := new(logoutput.Flags), pflag.NewFlagSet("", pflag.ContinueOnError)
	f.Define(fs)
	return f, fs.Parse(args)
}

func open(t *testing.T, stdout, stderr io.Writer, args ...string) io.Writer {
	t.Helper()
	f, err := parse(args...)
	require.NoError(t, err)
	require.Empty(t, f.Warnings())
	w, err := f.Open(stdout, stderr)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, w.Close()) })
	return w
}

func TestEachOutputGetsALineOnce(t *testing.T) {
	for args, want := range map[string][3]string{
		"--log-file-max-size= --log-file-compression=none": {"x", "", ""},
		"--log-file=a.log":                               {"", "", "x"},
		"--log-outputs=stderr,stderr":                    {"", "x", ""},
		"--log-file=a.log --log-outputs=./a.log,,stdout": {"x", "", "x"},
	} {
		t.Run(args, func(t *testing.T) {
			t.Chdir(t.TempDir())
			var stdout, stderr bytes.Buffer
			_, err := io.WriteString(open(t, &stdout, &stderr, strings.Fields(args)...), "x")
			require.NoError(t, err)
			file, _ := os.ReadFile("a.log")
			require.Equal(t, want, [3]string{stdout.String(), stderr.String(), string(file)})
		})
	}
}

func TestABrokenOutputDoesNotSilenceTheOthers(t *testing.T) {
	reader, broken := io.Pipe()
	reader.Close()
	var stderr bytes.Buffer
	_, err := io.WriteString(open(t, broken, &stderr, "--log-outputs=stdout,stderr"), "x")
	require.ErrorIs(t, err, io.ErrClosedPipe)
	require.Equal(t, "x", stderr.String())
}

func TestRotation(t *testing.T) {
	dir := t.TempDir()
	expired := filepath.Join(dir, "a-2020-01-02T03-04-05.000.log.gz")
	require.NoError(t, os.WriteFile(expired, nil, 0o600))
	w := open(t, nil, nil, "--log-file", filepath.Join(dir, "a.log"), "--log-file-max-size=1", "--log-file-max-age=7", "--log-file-compression=gzip")
	for _, line := range []string{strings.Repeat("x", 1<<20-1), "next"} {
		_, err := io.WriteString(w, line)
		require.NoError(t, err)
	}
	current, err := os.ReadFile(filepath.Join(dir, "a.log"))
	require.NoError(t, err)
	require.Equal(t, "next", string(current))
	eventually.True(t, func() bool {
		rotated, _ := filepath.Glob(filepath.Join(dir, "a-*"))
		return len(rotated) == 1 && rotated[0] != expired && strings.HasSuffix(rotated[0], ".log.gz")
	}, "only the new backup is left, compressed")
}

func TestOnlyTheLatestBackupsStay(t *testing.T) {
	dir := t.TempDir()
	older, newer := filepath.Join(dir, "a-2020-01-02T03-04-05.000.log"), filepath.Join(dir, "a-2021-01-02T03-04-05.000.log")
	require.NoError(t, os.WriteFile(older, nil, 0o600))
	require.NoError(t, os.WriteFile(newer, nil, 0o600))
	_, err := io.WriteString(open(t, nil, nil, "--log-file", filepath.Join(dir, "a.log"), "--log-file-max-backups=1"), "x")
	require.NoError(t, err)
	eventually.True(t, func() bool { _, err := os.Stat(older); return err != nil }, "the older backup is deleted")
	require.FileExists(t, newer)
}

func TestMistakes(t *testing.T) {
	for arg, want := range map[string]string{
		"--log-file-max-age=7d": "without a unit", "--log-file-max-backups=-1": "from 0 to", "--log-file-max-size=100001": "to 100000",
		"--log-file-compression=zstd": "none or gzip",
	} {
		_, err := parse(arg)
		require.ErrorContains(t, err, want)
	}
	f, err := parse("--log-file-max-size=1", "--log-outputs=stderr")
	require.NoError(t, err)
	require.Len(t, f.Warnings(), 1)

	f, err = parse("--log-file-max-size=1", "--log-outputs", filepath.Join(t.TempDir(), "missing", "a.log"))
	require.NoError(t, err)
	_, err = f.Open(nil, nil)
	require.ErrorContains(t, err, "--log-outputs")
}
