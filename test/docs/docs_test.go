//go:build linux

// Package docs tests the documentation. It runs the commands in every page and compares
// their output with the page:
//
//   - A block "console" contains commands, which begin with "$ ", and their output. "…"
//     stands for any text. {terminal="shop"} uses another terminal, where the last command
//     keeps running. {exit="1"} is the exit code of the last command. {skip="why"} is not
//     run.
//   - A block with {file="shop.py"} is written to that file.
//   - A block with {from="samples/patterns/python/saga.py"} must be an excerpt of that file.
//     With {parts="true"}, it may show lines from inside a function.
//
// The tests replace the ports and the home directory, so that all pages can run at the same
// time.
package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/programs"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

const root = "../.."

var allPrograms = []string{"./cmd/dapr", "./cmd/daprd", "./cmd/daprd-all", "./cmd/controlplane"}

// Only the pages with sessions need the programs.
var (
	realPrograms  = sync.OnceValues(func() (string, error) { return programs.Build(root, allPrograms...) })
	withLaunchers = sync.OnceValues(func() (string, error) { return programs.BuildWithLaunchers(root, allPrograms...) })
)

// installation matches the commands whose subject is the installed programs.
var installation = regexp.MustCompile(`(?m)^\$ dapr (init|doctor)\b`)

// programsFor returns the directory with the programs for the text of a page.
func programsFor(text []byte) (string, error) {
	if installation.Match(text) {
		return realPrograms()
	}
	return withLaunchers()
}

// page is the environment in which the commands of a page run.
type page struct {
	home, dir string
	env       []string
	// anyNumbers ignores differences between numbers, such as times.
	anyNumbers bool
	// ports maps the ports in the page to the ports that the test uses.
	ports map[string]string
}

// portNumber matches the ports in a page.
var portNumber = regexp.MustCompile(`(?:localhost:|127\.0\.0\.1:|port[= ]|PORT=)(\d{4,5})\b`)

// newPage creates a home directory that contains only the samples, in ~/dapr.
func newPage(t *testing.T, path string) *page {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return newPageFor(t, text)
}

// newPageFor returns the environment for a page with the text, which may be empty.
func newPageFor(t *testing.T, text []byte) *page {
	t.Helper()
	bin, err := programsFor(text)
	require.NoError(t, err)
	home := t.TempDir()
	p := &page{home: home, dir: home, ports: make(map[string]string)}
	for _, e := range os.Environ() {
		name, _, _ := strings.Cut(e, "=")
		// A reader may not have the variables that the developer has set.
		if !strings.HasPrefix(name, "DAPR_") && !slices.Contains([]string{"HOME", "PATH", "LANG", "LC_ALL"}, name) {
			p.env = append(p.env, e)
		}
	}
	p.env = append(p.env, "HOME="+home, "PATH="+bin+string(filepath.ListSeparator)+os.Getenv("PATH"), "LC_ALL=C.UTF-8", programs.WatchRaces(t))
	p.env = append(p.env, "DAPR_CLIENT_TIMEOUT_SECONDS=120") // the Go SDK gives up after 5 seconds
	p.env = append(p.env, "DAPR_TEST_TIMEOUT=2m")
	// .ci/deps has compiled the Go SDK with these settings.
	p.env = append(p.env, programs.Settings()...)
	for _, name := range []string{"GOCACHE", "GOMODCACHE", "GOPATH"} { // by default in the home directory
		value, err := exec.Command("go", "env", name).Output()
		require.NoError(t, err)
		p.env = append(p.env, name+"="+strings.TrimSpace(string(value)))
	}
	for _, m := range portNumber.FindAllStringSubmatch(string(text), -1) {
		if p.ports[m[1]] == "" {
			p.ports[m[1]] = servers.FreePort(t)
		}
	}
	t.Cleanup(func() { // the service that apps have started could write a file while its directory is removed
		uninstall := exec.Command(filepath.Join(bin, "dapr"), "uninstall")
		uninstall.Env = p.env
		out, err := uninstall.CombinedOutput()
		require.NoError(t, err, "%s", out)
	})
	samples, err := filepath.Abs(filepath.Join(root, "samples"))
	require.NoError(t, err)
	require.NoError(t, os.CopyFS(filepath.Join(home, "dapr", "samples"), os.DirFS(samples)))
	return p
}

// toTest replaces the ports of the page with those of the test.
func (p *page) toTest(text string) string {
	return regexp.MustCompile(`\b\d{4,5}\b`).ReplaceAllStringFunc(text, func(port string) string {
		if used := p.ports[port]; used != "" {
			return used
		}
		return port
	})
}

// toPage replaces the ports and the home directory of the test with those of the page.
func (p *page) toPage(text string) string {
	for port, used := range p.ports {
		text = strings.ReplaceAll(text, used, port)
	}
	return strings.NewReplacer(p.home, "/home/ann", "\r\n", "\n").Replace(text)
}

// run runs all blocks in order.
func (p *page) run(t *testing.T, blocks []block) {
	t.Helper()
	terminals := make(map[string]*terminal)
	open := func(name string) *terminal {
		if terminals[name] == nil {
			terminals[name] = openTerminal(t, p)
		}
		return terminals[name]
	}
	for _, b := range blocks {
		if file := b.attributes["file"]; file != "" {
			p.write(t, file, strings.Join(b.lines, "\n")+"\n")
		}
		if !b.isSession() {
			continue
		}
		name, exit := b.attributes["terminal"], b.attributes["exit"]
		commands := b.commands(t)
		require.NotEmpty(t, commands, "%s: the block contains no command", b.place)
		for i, c := range commands {
			last := i == len(commands)-1
			switch {
			case last && name != "":
				open(name).start(t, c)
			case last && exit != "":
				open(name).run(t, c, exit)
			default:
				open(name).run(t, c, "0")
			}
		}
	}
}

// replacePorts replaces the ports in the resources of a sample.
func (p *page) replacePorts(t *testing.T) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(p.dir, "*", "*.yaml"))
	require.NoError(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(file, []byte(p.toTest(string(text))), 0o644))
	}
}

func (p *page) write(t *testing.T, file, text string) {
	t.Helper()
	path := filepath.Join(p.dir, file)
	if rest, ok := strings.CutPrefix(file, "~/"); ok {
		path = filepath.Join(p.home, rest)
	}
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(t, os.WriteFile(path, []byte(p.toTest(text)), 0o644))
}

// addSDKs adds the SDKs that programs in the pages use. Their versions are in the lock
// files of this test.
func (p *page) addSDKs(t *testing.T) {
	t.Helper()
	here, err := os.Getwd()
	require.NoError(t, err)
	require.NoError(t, os.Symlink(filepath.Join(here, "node_modules"), filepath.Join(p.dir, "node_modules")))
	for _, file := range []string{"go.mod", "go.sum"} {
		text, err := os.ReadFile(filepath.Join("gosdk", file))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(p.dir, file), text, 0o644))
	}
	// python3 comes from a virtual environment with the SDK, and also finds pytest.
	python := filepath.Join(here, root, ".cache", "python")
	pytest, _ := filepath.Glob(filepath.Join(python, "pytest", "lib", "*", "site-packages"))
	require.Len(t, pytest, 1, "run make deps")
	path := slices.IndexFunc(p.env, func(e string) bool { return strings.HasPrefix(e, "PATH=") })
	p.env[path] = strings.Replace(p.env[path], "=", "="+filepath.Join(python, "1.19", "bin")+":", 1)
	p.env = append(p.env, "PYTHONPATH="+pytest[0])
}

func TestPages(t *testing.T) {
	tier.Second(t, "runs examples")
	count := 0
	for name, blocks := range pagesWithBlocks(t) {
		if name == tutorialPage || !slices.ContainsFunc(blocks, block.isSession) {
			continue
		}
		count++
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPage(t, filepath.Join(root, name))
			if dir := filepath.Dir(name); !strings.HasPrefix(dir, "samples/") {
				p.addSDKs(t)
			} else { // the page of a sample
				p.dir = filepath.Join(p.home, "dapr", dir)
				p.replacePorts(t)
				for _, dependencies := range []string{"package.json", "requirements.txt"} {
					if _, err := os.Stat(filepath.Join(p.dir, dependencies)); err == nil {
						p.addSDKs(t)
						break
					}
				}
			}
			p.run(t, blocks)
		})
	}
	require.GreaterOrEqual(t, count, 8, "number of pages with commands")
}

// TestPicture runs the commands in the picture of README.md, each app in its own terminal.
func TestPicture(t *testing.T) {
	tier.Second(t, "runs examples")
	t.Parallel()
	path := filepath.Join(root, "docs", "session.txt")
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	p := newPage(t, path)
	p.dir, p.anyNumbers = filepath.Join(p.home, "dapr", "samples", "patterns"), true
	p.addSDKs(t)
	session := openTerminal(t, p)
	picture := block{place: "session.txt", lines: strings.Split(string(text), "\n")}
	for _, c := range picture.commands(t) {
		switch {
		case strings.HasPrefix(c.text, "dapr run "):
			openTerminal(t, p).start(t, c)
		case strings.Contains(strings.Join(c.output, "\n"), "❌"):
			session.run(t, c, "1")
		default:
			session.run(t, c, "0")
		}
	}
}
