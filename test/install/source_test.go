//go:build linux && release

package install

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	gomodule "golang.org/x/mod/module"
	modzip "golang.org/x/mod/zip"
)

const (
	checkout = "../.."
	// sourceTag is the version under which the tests publish the files of the checkout.
	sourceTag = "v1.2.3"
)

// The tests in this file build the real programs. They pass their environment on to Go, so
// that it finds the packages that "make build" has compiled.

func TestSourceGoInstall(t *testing.T) {
	t.Parallel()
	// Unlike a build in the checkout, "go install" reads the go.mod of all dependencies.
	run(t, checkout, nil, "go", "mod", "graph")
	cache := strings.TrimSpace(run(t, checkout, nil, "go", "env", "GOMODCACHE"))
	bin := t.TempDir()
	run(t, t.TempDir(), []string{
		"GOBIN=" + bin,
		"GOMODCACHE=" + borrowModules(t, cache),
		"GOPROXY=file://" + moduleProxy(t) + ",file://" + filepath.Join(cache, "cache", "download"),
		"GONOPROXY=none", "GOSUMDB=off",
		"GOFLAGS=" + os.Getenv("GOFLAGS") + " -modcacherw -ldflags=-s",
	}, "go", "install", module(t)+"/cmd/...@"+sourceTag)
	require.Equal(t, []string{"controlplane", "dapr", "daprd", "daprd-all"}, list(t, bin))
	assert.Equal(t, sourceTag, "v"+use(t, bin))
}

func TestSourceGitURL(t *testing.T) {
	t.Parallel()
	repository := copyCheckout(t)
	git(t, repository, "init")
	git(t, repository, "add", "--force", ".")
	git(t, repository, "commit", "-m", "copy")
	git(t, repository, "tag", sourceTag)
	bin := t.TempDir()
	// Go records the tag of a checkout in the module cache, too.
	cache := borrowModules(t, strings.TrimSpace(run(t, checkout, nil, "go", "env", "GOMODCACHE")))
	run(t, t.TempDir(), []string{"DAPR_INSTALL_DIR=" + bin, "GOMODCACHE=" + cache, "GOPROXY=off", "MAKEFLAGS="},
		"sh", filepath.Join(repository, "install", "install.sh"), "file://"+repository)
	require.Equal(t, []string{"dapr"}, list(t, bin))
	assert.Equal(t, sourceTag, "v"+use(t, bin))
}

func TestSourceMakeInstall(t *testing.T) {
	t.Parallel()
	// "make test-release" has built the program, and TestSourceGitURL builds it with "make install".
	if os.Getenv("RELEASE_DIR") != "" {
		t.Skip("bin/dapr was not built")
	}
	stage := filepath.Join(t.TempDir(), "with space")
	run(t, checkout, nil, "make", "--assume-old=build", "install", "DESTDIR="+stage, "PREFIX=/opt/dapr")
	bin := filepath.Join(stage, "opt", "dapr", "bin")
	require.Equal(t, []string{"dapr"}, list(t, bin))
	// TestFreshMachine uses this program, so it is enough that the copy is equal, and that everybody can run it.
	run(t, checkout, nil, "cmp", "bin/dapr", filepath.Join(bin, "dapr"))
	info, err := os.Stat(filepath.Join(bin, "dapr"))
	require.NoError(t, err)
	assert.Equal(t, os.FileMode(0o755), info.Mode())

	out, err := exec.Command("make", "-C", checkout, "--assume-old=build", "install", "PREFIX="+filepath.Join(bin, "dapr")).CombinedOutput()
	require.Error(t, err)
	assert.Contains(t, string(out), "set PREFIX to a directory of your own")
}

// use does what a new user does with the dapr in the directory bin: it installs the runtime, saves
// state in one run of an app and reads it in the next. It returns the version that all programs have.
func use(t *testing.T, bin string) string {
	t.Helper()
	home := t.TempDir()
	env := []string{"HOME=" + home, "DAPR_RUNTIME_PATH=" + home, "no_proxy=127.0.0.1"}
	dapr := func(args ...string) string { return run(t, home, env, filepath.Join(bin, "dapr"), args...) }
	dapr("init")

	const (
		curl  = `curl -fsS --retry 60 --retry-delay 1 --retry-all-errors `
		store = `http://127.0.0.1:$DAPR_HTTP_PORT/v1.0/state/statestore`
	)
	dapr("run", "--app-id", "shop", "--", "sh", "-c", curl+`-H 'Content-Type: application/json' -d '[{"key":"order","value":42}]' `+store)
	dapr("run", "--app-id", "shop", "--", "sh", "-c", curl+"-o order "+store+"/order")
	order, err := os.ReadFile(filepath.Join(home, "order"))
	require.NoError(t, err)
	assert.Equal(t, "42", string(order))

	installed := filepath.Join(home, ".dapr", "bin")
	version := strings.TrimSpace(run(t, home, env, filepath.Join(installed, "daprd"), "--version"))
	for _, program := range []string{"daprd-all", "controlplane"} {
		assert.Equal(t, version+"\n", run(t, home, env, filepath.Join(installed, program), "--version"), program)
	}
	assert.Equal(t, "CLI version: "+version+" \nRuntime version: "+version+"\n", dapr("version"))
	dapr("uninstall", "--all")
	return version
}

// run runs a program in a directory, with more variables, and returns its standard output.
func run(t *testing.T, dir string, env []string, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	var messages bytes.Buffer
	cmd.Stderr = &messages
	out, err := cmd.Output()
	require.NoError(t, err, "%s\n%s%s", cmd, out, &messages)
	return string(out)
}

// copyCheckout returns a directory with the files that git does not ignore, committed or not.
func copyCheckout(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	names := run(t, checkout, nil, "git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	for name := range strings.SplitSeq(strings.TrimSuffix(names, "\x00"), "\x00") {
		info, err := os.Stat(filepath.Join(checkout, name))
		if os.IsNotExist(err) {
			continue // deleted, but not yet committed
		}
		require.NoError(t, err)
		data, err := os.ReadFile(filepath.Join(checkout, name))
		require.NoError(t, err)
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), data, info.Mode()))
	}
	return dir
}

// moduleProxy returns a directory for GOPROXY with the checkout as version sourceTag. The zip file
// is made by the rules of real proxies, which leave out some files and refuse others.
func moduleProxy(t *testing.T) string {
	t.Helper()
	source, proxy := copyCheckout(t), t.TempDir()
	var zipped bytes.Buffer
	require.NoError(t, modzip.CreateFromDir(&zipped, gomodule.Version{Path: module(t), Version: sourceTag}, source))
	mod, err := os.ReadFile(filepath.Join(source, "go.mod"))
	require.NoError(t, err)
	dir := filepath.Join(proxy, module(t), "@v")
	require.NoError(t, os.MkdirAll(dir, 0o755))
	for name, data := range map[string][]byte{
		"list":              []byte(sourceTag + "\n"),
		sourceTag + ".info": []byte(`{"Version":"` + sourceTag + `"}`),
		sourceTag + ".mod":  mod,
		sourceTag + ".zip":  zipped.Bytes(),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), data, 0o644))
	}
	return proxy
}

// borrowModules returns a module cache with links to all modules of the real one, except those
// of our owner. So Go does not unpack gigabytes again, and sourceTag stays out of the real cache.
func borrowModules(t *testing.T, cache string) string {
	t.Helper()
	dir := t.TempDir()
	host, rest, _ := strings.Cut(module(t), "/")
	owner, _, _ := strings.Cut(rest, "/")
	for directory, own := range map[string][]string{
		".":                      {"cache", host},
		host:                     {owner},
		"cache/download":         {host},
		"cache/download/" + host: {owner},
	} {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, directory), 0o755))
		for _, name := range list(t, filepath.Join(cache, directory)) {
			if !slices.Contains(own, name) {
				require.NoError(t, os.Symlink(filepath.Join(cache, directory, name), filepath.Join(dir, directory, name)))
			}
		}
	}
	return dir
}
