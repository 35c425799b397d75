//go:build linux

package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// git runs git in a directory, without the user's configuration, and returns its output.
func git(t *testing.T, dir string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "git", append([]string{"-c", "user.name=test", "-c", "user.email=test@example.com"}, args...)...)
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1"}
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return strings.TrimSpace(string(out))
}

// smallRepository returns a repository whose "make install" needs no compiler. It has the tag
// v1.2.2, the default branch with 1.2.3, and the branches "fix/next" with 1.3.0 and "broken".
func smallRepository(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	commit := func(version, recipe string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "dapr"), fakeDapr(version, nil), 0o644))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "Makefile"), []byte("install:\n\t"+recipe+"\n"), 0o644))
		git(t, dir, "add", ".")
		git(t, dir, "commit", "-m", version)
	}
	const recipe = `mkdir "$(DESTDIR)$(PREFIX)/bin" && cat dapr >"$(PREFIX)/bin/dapr"`
	git(t, dir, "init", "-b", "main")
	commit("1.2.2", recipe)
	git(t, dir, "tag", "v1.2.2")
	commit("1.2.3", recipe)
	git(t, dir, "checkout", "-b", "fix/next")
	commit("1.3.0", recipe)
	git(t, dir, "checkout", "-b", "broken")
	commit("1.3.1", "echo the compiler failed >&2; exit 1")
	git(t, dir, "checkout", "main")
	return dir
}

// newBuilder returns a user with the named programs, and checks that the installer removes its
// clone and downloads no release.
func newBuilder(t *testing.T, programs ...string) *user {
	t.Helper()
	m, temp := newMirror(t), t.TempDir()
	p := newUser(t, m, programs...)
	p.env = append(p.env, "TMPDIR="+temp, "DESTDIR=/dev/null")
	t.Cleanup(func() {
		assert.Empty(t, list(t, temp))
		assert.Empty(t, m.requests())
	})
	return p
}

func TestGitURL(t *testing.T) {
	t.Parallel()
	dir := smallRepository(t)
	for ref, want := range map[string]string{
		"": "1.2.3", "v1.2.2": "1.2.2", "1.2.2": "1.2.2", "fix/next": "1.3.0", git(t, dir, "rev-parse", "main~"): "1.2.2",
	} {
		for _, shell := range []string{"/bin/sh", "/bin/zsh"} {
			p := newBuilder(t, "git", "make", "go")
			p.shell = []string{shell}
			_, err := p.install(t, strings.Fields("file://"+dir+" "+ref)...)
			require.NoError(t, err, ref)
			assert.Contains(t, p.installed(t), "CLI version: "+want+" \n", ref)
		}
	}
}

func TestGitURLErrors(t *testing.T) {
	t.Parallel()
	url := "file://" + smallRepository(t)
	for want, args := range map[string][]string{
		"ERROR: could not clone " + url + "/missing":   {url + "/missing"},
		"has no tag, branch or commit 9.9.9\n":         {url, "9.9.9"},
		"has no tag, branch or commit Makefile\n":      {url, "Makefile"},
		`"--force" is not a tag, a branch or a commit`: {url, "--force"},
		"the compiler failed\n":                        {url, "broken"},
		"ERROR: too many arguments":                    {url, "main", "main"},
	} {
		assert.Contains(t, newBuilder(t, "git", "make", "go").installFails(t, args...), want)
	}
	assert.Contains(t, newBuilder(t, "git", "make").installFails(t, url), "ERROR: go is not installed")
}
