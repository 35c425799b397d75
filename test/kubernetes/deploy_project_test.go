//go:build kubernetes

package kubernetes

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/dockerengine"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// project is one of "dapr new" in the home directory. Its namespace enforces the Pod Security Standard "restricted".
type project struct {
	cluster
	name string
	// flags are given to each deployment.
	flags []string
}

func (c cluster) newProject(t testing.TB, e *dockerengine.Engine, name, language string) *project {
	t.Helper()
	c.dapr(t, "new", name, "--language", language)
	p := c.restrictedProject(t, name)
	e.ProvideBases(t, p.path("Dockerfile"))
	return p
}

func (c cluster) restrictedProject(t testing.TB, name string) *project {
	t.Helper()
	c.kubectl(t, "create", "namespace", name)
	c.kubectl(t, "label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted")
	return &project{cluster: c, name: name}
}

// removeProjects leaves the cluster as the other tests expect it.
func (c cluster) removeProjects(t testing.TB, names ...string) {
	t.Helper()
	c.kubectl(t, append([]string{"delete", "namespace", "--ignore-not-found"}, names...)...)
	c.dapr(t, "uninstall", "-k", "--all", "--yes")
	c.removeImages(t, "127.0.0.1:") // Otherwise loadRuntime would take the registry's image for its own.
}

func (p *project) path(file string) string { return filepath.Join(p.home, p.name, file) }

func (p *project) args(more ...string) []string {
	return append(append([]string{"deploy", "-f", p.name}, p.flags...), more...)
}

// edit replaces a text in a file, until undo is called.
func (p *project) edit(t testing.TB, file, old, text string) (undo func()) {
	t.Helper()
	before, err := os.ReadFile(p.path(file))
	require.NoError(t, err)
	require.Contains(t, string(before), old)
	require.NoError(t, os.WriteFile(p.path(file), []byte(strings.Replace(string(before), old, text, 1)), 0o600))
	return func() { require.NoError(t, os.WriteFile(p.path(file), before, 0o600)) }
}

func (p *project) helm(t testing.TB, args ...string) string {
	t.Helper()
	out, err := p.run(t, filepath.Join(p.bin, "helm"), append(args, "--namespace", p.name)...)
	require.NoError(t, err, out)
	return out
}

// revisions returns a text that changes with the release, its apps and their secrets.
func (p *project) revisions(t *testing.T) string {
	t.Helper()
	return p.kubectl(t, "get", "secrets,deployments", "-n", p.name, "-o",
		`jsonpath={range .items[*]}{.metadata.name}:{.metadata.generation}:{.metadata.labels.status}:{.data.secrets\.json} {end}`)
}

func (p *project) invoke(t testing.TB, app string, args ...string) string {
	t.Helper()
	return p.dapr(t, append([]string{"invoke", "-k", "-n", p.name, "-a", app}, args...)...)
}

func (p *project) order(t testing.TB, id string, total int) string {
	t.Helper()
	return p.invoke(t, "orders", "-m", "orders", "-d", fmt.Sprintf(`{"id": %q, "item": "hat", "total": %d}`, id, total))
}

// serviceOf returns the URL at which the first node reaches an app's Service.
func (p *project) serviceOf(t testing.TB, app string) string {
	t.Helper()
	return "http://" + p.kubectl(t, "get", "service", app, "-n", p.name, "-o", "jsonpath={.spec.clusterIP}")
}

// awaitGet waits until a route of an app responds with a text.
func (p *project) awaitGet(t testing.TB, app, route, want string) {
	t.Helper()
	eventually.NoError(t, 2*time.Minute, func() error {
		if out, _ := p.run(t, p.cli, "invoke", "-k", "-n", p.name, "-a", app, "-v", "GET", "-m", route); !strings.Contains(out, want) {
			return fmt.Errorf("%s of %s: %s", route, app, out)
		}
		return nil
	})
}

// inBackground starts a dapr command. wait returns its error.
func (p *project) inBackground(t testing.TB, args ...string) (screen *background, wait func() error) {
	t.Helper()
	screen = &background{}
	cmd := exec.CommandContext(t.Context(), p.cli, args...)
	cmd.Env = p.env
	cmd.Dir = p.home
	cmd.Stdout = screen
	cmd.Stderr = screen
	require.NoError(t, cmd.Start())
	return screen, func() error {
		err := cmd.Wait()
		t.Logf("$ dapr %s\n%s", strings.Join(args, " "), screen.text())
		return err
	}
}

// forwardSidecar returns a local port that leads to the HTTP API of an app's sidecar.
func (c cluster) forwardSidecar(t testing.TB, namespace, app string) (port string) {
	t.Helper()
	screen := &background{}
	cmd := exec.CommandContext(t.Context(), filepath.Join(c.bin, "kubectl"), "port-forward", "-n", namespace, "deployment/"+app, ":3500")
	cmd.Env = c.env
	cmd.Stdout = screen
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	eventually.NoError(t, time.Minute, func() error { return screen.says("-> 3500") })
	return regexp.MustCompile(`:(\d+) ->`).FindStringSubmatch(screen.text())[1]
}
