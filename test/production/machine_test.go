//go:build linux

// Package production runs the samples and the tools of the CLI under the profile: the features of samples/production,
// and those of testdata/config.yaml. The other suites test them one at a time.
package production

import (
	"context"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/authority"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/programs"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const (
	root  = "../.."
	token = "token-of-the-profile"
	// stateKey is the encryption key of the state store.
	stateKey = "5e1f0a7c3b9d42e68f10c2d4a6b8e0f25e1f0a7c3b9d42e68f10c2d4a6b8e0f2"
)

var build = sync.OnceValues(func() (string, error) {
	return programs.Build(root, "./cmd/dapr", "./cmd/daprd", "./cmd/daprd-all", "./cmd/controlplane")
})

// machine is a home directory with a copy of the samples, all of which use the profile.
type machine struct {
	t    *testing.T
	home string
	env  []string
	// database is the connection string of PostgreSQL, and sentry is the certificate authority. Only a deployment has them.
	database string
	sentry   authority.Authority
}

// newMachine returns the machine of a developer, which reaches neither the database nor sentry.
func newMachine(t *testing.T) *machine {
	t.Helper()
	bin, err := build()
	require.NoError(t, err)
	repository, err := filepath.Abs(root)
	require.NoError(t, err)
	pytest, _ := filepath.Glob(repository + "/.cache/python/pytest/lib/*/site-packages")
	require.Len(t, pytest, 1, "run make deps")
	goCache, err := exec.Command("go", "env", "GOCACHE").Output()
	require.NoError(t, err)

	m := &machine{t: t, home: t.TempDir()}
	m.env = append(programs.Settings(), "HOME="+m.home, "TMPDIR="+t.TempDir(), "GOCACHE="+strings.TrimSpace(string(goCache)), "LC_ALL=C.UTF-8",
		"PATH="+bin+":"+repository+"/.cache/python/1.19/bin:"+os.Getenv("PATH"), "PYTHONPATH="+pytest[0], programs.WatchRaces(t),
		"DAPR_SAME_USER_ONLY=true", "DAPR_TEST_TIMEOUT=2m", "DAPR_API_TOKEN="+token, "SECRETS_FILE="+m.home+"/secrets.json")
	require.NoError(t, os.CopyFS(m.home, os.DirFS(root+"/samples")))
	require.NoError(t, os.Symlink(repository+"/test/docs/node_modules", m.home+"/node_modules"))
	m.writeSecrets()
	m.writeProfile()
	m.sh(`dapr init
		cp production/config.yaml .dapr
		cp .dapr/components/pubsub.yaml checkout/shop/resources/components.yaml
		for directory in .dapr/components agent/resources checkout/shop/resources; do cp production/resources/* $directory; done`)
	t.Cleanup(func() { m.sh("dapr uninstall") }) // This ends the local service.
	m.applyConfiguration("checkout/shop/config.yaml")
	m.applyConfiguration("patterns/python/config.yaml")
	return m
}

// newDeployment returns a machine with a PostgreSQL and a sentry of its own.
func newDeployment(t *testing.T) *machine {
	t.Helper()
	return newDeploymentWith(t, "{enabled: true}")
}

// newDeploymentWith also takes the spec.mtls of sentry.
func newDeploymentWith(t *testing.T, mtls string) *machine {
	t.Helper()
	database := servers.Postgres(t)
	sentry, wait, err := authority.Start(t.Context(), t.TempDir(), mtls)
	require.NoError(t, err)
	t.Cleanup(func() { _ = wait() })
	m := newMachine(t)
	m.database = database
	m.sentry = sentry
	m.env = append(m.env, sentry.Env, "SENTRY_ADDRESS="+sentry.Args[len(sentry.Args)-1])
	m.writeSecrets()
	return m
}

func (m *machine) writeSecrets() {
	m.t.Helper()
	require.NoError(m.t, os.WriteFile(m.home+"/secrets.json", fmt.Appendf(nil, `{"database": %q, "stateKey": %q}`, m.database, stateKey), 0o600))
}

// command returns a shell in the home directory, which stops at the first failure.
func (m *machine) command(script string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(m.t.Context()), 5*time.Minute) // Cleanups run commands too.
	m.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "bash", "-ec", script)
	cmd.Dir = m.home
	cmd.Env = slices.Clone(m.env)
	cmd.WaitDelay = rig.Deadline
	return cmd
}

// sh runs a script that must succeed, and returns its output.
func (m *machine) sh(script string) string {
	m.t.Helper()
	out, err := m.command(script).CombinedOutput()
	require.NoError(m.t, err, "%s\n%s", script, out)
	return string(out)
}

// await repeats a script until its output matches a pattern, whatever its exit code is.
func (m *machine) await(script, pattern string) {
	m.t.Helper()
	var out []byte
	eventually.Holds(rig.Deadline, func() bool {
		out, _ = m.command(script).CombinedOutput()
		return regexp.MustCompile(pattern).Match(out)
	})
	require.Regexp(m.t, pattern, string(out), script)
}

// start runs a command until the test ends, and waits for a text in its output.
func (m *machine) start(command, ready string) *rig.Process {
	m.t.Helper()
	cmd := m.command("exec " + command)
	cmd.Cancel, cmd.WaitDelay = nil, 0 // The timeout of scripts must not end an app.
	p := rig.Run(m.t, cmd)
	m.t.Cleanup(func() {
		_ = p.Cmd.Process.Signal(syscall.SIGTERM) // It may have ended.
		p.Wait()
	})
	p.Await("the output has "+ready, func() bool { return strings.Contains(p.Log(), ready) })
	return p
}

// query returns the result of an SQL statement as text.
func (m *machine) query(sql string) string {
	m.t.Helper()
	out, err := exec.Command(servers.PostgresProgram(m.t, "psql"), "-XAt", "-c", sql, m.database).CombinedOutput()
	require.NoError(m.t, err, "%s", out)
	return string(out)
}

// rows returns all keys and values of the state store.
func (m *machine) rows() string {
	m.t.Helper()
	return m.query("SELECT key, encode(value, 'escape') FROM state")
}

// dashboardShows starts a dashboard with flags, waits until each page has its text, and stops the dashboard.
func (m *machine) dashboardShows(flags string, pages map[string]string) {
	m.t.Helper()
	p := m.start("dapr dashboard --port 0 --no-browser "+flags, "token=")
	address := regexp.MustCompile(`(http://\S+)/\?(token=\w+)`).FindStringSubmatch(p.Log())
	jar, err := cookiejar.New(nil)
	require.NoError(m.t, err)
	for page, text := range pages {
		var response rig.Answer
		eventually.Holds(rig.Deadline, func() bool {
			response, _ = rig.Request(&http.Client{Jar: jar}, http.MethodGet, address[1]+page+"&_wait=1&"+address[2], "")
			return strings.Contains(response.Body, text)
		})
		require.Contains(m.t, response.Body, text, page)
		require.NotContains(m.t, response.Body, stateKey)
	}
	p.Stop()
}
