package main

import (
	"crypto/sha256"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/embed"
)

func TestPack(t *testing.T) {
	dir, out := t.TempDir(), filepath.Join(t.TempDir(), "linux_amd64")
	content := strings.Repeat("program ", 1000)
	program := filepath.Join(dir, "daprd.exe")
	require.NoError(t, os.WriteFile(program, []byte(content), 0o755))

	require.NoError(t, run([]string{"-version", "1.2.3", "-licenses", licences(t), "-out", out, program}, io.Discard))
	check(t, out, content)
}

// Releases use another program to compress.
func TestPackSmall(t *testing.T) {
	zstd, err := exec.LookPath("zstd")
	if err != nil {
		t.Skip(err) // only releases need it
	}
	out := t.TempDir()
	content := strings.Repeat("program ", 1000)
	program := filepath.Join(t.TempDir(), "daprd")
	require.NoError(t, os.WriteFile(program, []byte(content), 0o755))
	args := []string{"-small", "-version", "1.2.3", "-licenses", licences(t), "-out", out, program}

	missing := filepath.Join(t.TempDir(), "zstd")
	require.ErrorContains(t, run(append([]string{"-zstd", missing}, args...), io.Discard), missing, "the zstd in PATH must not replace it")

	require.NoError(t, run(append([]string{"-zstd", zstd}, args...), io.Discard))
	check(t, out, content)
}

// check tests that the directory has the program daprd with the content.
func check(t *testing.T, out, content string) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(out, embed.ManifestFile))
	require.NoError(t, err)
	var m embed.Manifest
	require.NoError(t, json.Unmarshal(data, &m))
	require.Equal(t, "1.2.3", m.Version)
	require.Len(t, m.Programs, 1)
	require.Equal(t, "daprd", m.Programs[0].Name)
	require.EqualValues(t, len(content), m.Programs[0].Size)
	require.Len(t, m.Programs[0].SHA256, 64)

	for name, want := range map[string]string{"daprd": content, embed.Licences: "MIT"} {
		r, err := embed.Open(os.DirFS(out), name)
		require.NoError(t, err)
		unpacked, err := io.ReadAll(r)
		require.NoError(t, err)
		require.NoError(t, r.Close())
		require.Equal(t, want, string(unpacked))
	}
}

// licences returns a file with licences.
func licences(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "licences")
	require.NoError(t, os.WriteFile(file, []byte("MIT"), 0o644))
	return file
}

func TestPackSkipsUnchangedPrograms(t *testing.T) {
	dir, out := t.TempDir(), t.TempDir()
	program := filepath.Join(dir, "daprd")
	args := []string{"-licenses", licences(t), "-out", out, program}
	pack := func(content string) time.Time {
		require.NoError(t, os.WriteFile(program, []byte(content), 0o755))
		require.NoError(t, run(args, io.Discard))
		info, err := os.Stat(filepath.Join(out, embed.ProgramsFile))
		require.NoError(t, err)
		return info.ModTime()
	}
	pack("one")
	long := time.Now().Add(-time.Hour).Truncate(time.Second)
	require.NoError(t, os.Chtimes(filepath.Join(out, embed.ProgramsFile), long, long))
	require.True(t, pack("one").Equal(long), "the same program")
	require.False(t, pack("two").Equal(long), "another program")
}

func TestPackErrors(t *testing.T) {
	require.ErrorContains(t, run([]string{"x"}, io.Discard), "-out")
	require.ErrorContains(t, run([]string{"-licenses", licences(t), "-out", t.TempDir(), "no-such-file"}, io.Discard), "no-such-file")
}

func TestMachineCodeIsRestored(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	want, err := os.ReadFile(self)
	require.NoError(t, err)
	out := t.TempDir()
	require.NoError(t, run([]string{"-licenses", licences(t), "-out", out, self}, io.Discard))
	m, err := embed.ReadManifest(os.DirFS(out))
	require.NoError(t, err)
	require.Positive(t, m.Programs[0].Code.Size)
	r, err := embed.Open(os.DirFS(out), m.Programs[0].Name)
	require.NoError(t, err)
	defer r.Close()
	got, err := io.ReadAll(r)
	require.NoError(t, err)
	require.Equal(t, sha256.Sum256(want), sha256.Sum256(got))
}
