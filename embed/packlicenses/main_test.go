package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLicences(t *testing.T) {
	root := t.TempDir()
	write := func(path, text string) {
		file := filepath.Join(root, path)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
		require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
	}
	write("a/LICENSE.md", "MIT\r\n")
	write("a/license.go", "package a")
	write("a/third_party/b/COPYING", "BSD\n")
	write("a/third_party/b/c/c.go", "package c")
	write("d/Licence", "\nMIT")
	write("e/README", "free")

	all := make(licences)
	require.NoError(t, all.add("a v1", filepath.Join(root, "a"), filepath.Join(root, "a", "third_party", "b", "c")))
	require.NoError(t, all.add("d v2", filepath.Join(root, "d"), filepath.Join(root, "d")))
	require.Equal(t, licences{"MIT": {"a v1": true, "d v2": true}, "BSD": {"a v1": true}}, all)
	require.Regexp(t, `(?s)=\n\na v1\n\nBSD\n\n=+\n\na v1\nd v2\n\nMIT\n$`, string(all.format()))

	require.ErrorContains(t, all.add("e v3", filepath.Join(root, "e"), filepath.Join(root, "e")), "e v3 has no licence file")
}

func TestLicencesOfScripts(t *testing.T) {
	all := make(licences)
	require.NoError(t, all.addCopies(filepath.Join("..", "..", copies)))
	require.Regexp(t, `@dagrejs/dagre \d\S+\n\nCopyright`, string(all.format()))
}
