package runner

import (
	"context"
	"net/url"
	"os"
	"os/exec"
	"os/signal"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// databaseRootVariable makes TestCLIWithADatabase play the CLI in that directory.
const databaseRootVariable = "TEST_DATABASE_ROOT"

// withDatabase returns an app that prints the URL of the database of billing, and keeps running.
func withDatabase(root, appID string) RunOptions {
	o := testOptions(root, appID, "env", DatabaseVariable, "wait")
	o.Database = "billing"
	o.DatabaseDir = filepath.Join(root, "postgres")
	return o
}

func TestCLIWithADatabase(t *testing.T) {
	root := os.Getenv(databaseRootVariable)
	if root == "" {
		return
	}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT)
	streams := Streams{Out: os.Stdout, Err: os.Stderr, Report: printer{os.Stdout}, Signals: signals}
	_, err := Run(context.WithoutCancel(t.Context()), withDatabase(root, os.Getenv("TEST_APP_ID")), streams)
	require.NoError(t, err)
}

// unprivileged returns a directory with a copy of this program, and a user other than root who can use both.
func unprivileged(t *testing.T) (root string, as *syscall.Credential) {
	t.Helper()
	root, err := os.MkdirTemp("", "database-") //nolint:usetesting // Other users cannot open t.TempDir.
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(root) })
	program, err := os.ReadFile("/proc/self/exe")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(root, "cli"), program, 0o755))
	if os.Geteuid() != 0 {
		return root, nil
	}
	nobody, err := user.Lookup("nobody")
	require.NoError(t, err)
	uid, _ := strconv.Atoi(nobody.Uid)
	gid, _ := strconv.Atoi(nobody.Gid)
	require.NoError(t, os.Chown(root, uid, gid))
	return root, &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
}

func TestADatabaseOutlivesItsServerWhichEndsWithTheRun(t *testing.T) {
	psql := servers.PostgresProgram(t, "psql")
	root, as := unprivileged(t)
	start := func(appID string) (cli *exec.Cmd, address *url.URL) {
		screen := &iostreams.Buffer{}
		cli = exec.Command(filepath.Join(root, "cli"), "-test.run=^TestCLIWithADatabase$")
		cli.Dir = root
		cli.Env = []string{databaseRootVariable + "=" + root, "TEST_APP_ID=" + appID, "HOME=" + root, "PATH=/usr/bin:/bin", "PGPORT=1"}
		cli.SysProcAttr = &syscall.SysProcAttr{Credential: as}
		cli.Stdout = screen
		cli.Stderr = screen
		cli.WaitDelay = time.Second
		require.NoError(t, cli.Start())
		t.Cleanup(func() { cli.Process.Kill() })
		waitShown(t, screen, "sslmode=disable")
		text, err := os.ReadFile(filepath.Join(root, "postgres", "billing", "url"))
		require.NoError(t, err)
		require.Contains(t, screen.String(), DatabaseVariable+"="+string(text))
		address, err = url.Parse(strings.TrimSpace(string(text)))
		require.NoError(t, err)
		return cli, address
	}
	query := func(address *url.URL, sql string) string {
		out, _ := exec.Command(psql, "--no-psqlrc", "--no-password", "--tuples-only", "--command", sql, address.String()).CombinedOutput()
		return strings.TrimSpace(string(out))
	}
	stop := func(cli *exec.Cmd) {
		require.NoError(t, cli.Process.Signal(os.Interrupt))
		require.NoError(t, cli.Wait())
	}

	first, address := start("billing")
	query(address, "CREATE TABLE invoices AS SELECT 7")
	stranger := *address
	stranger.User = url.User(address.User.Username())
	assert.Contains(t, query(&stranger, "SELECT 1"), "no password supplied")
	info, err := os.Stat(filepath.Join(root, "postgres", "billing"))
	require.NoError(t, err)
	assert.Equal(t, os.FileMode(0o700), info.Mode().Perm())

	migration, shared := start("migrate")
	assert.Equal(t, address, shared)
	stop(migration)
	assert.Equal(t, "7", query(address, "SELECT * FROM invoices"))

	require.NoError(t, first.Process.Kill())
	require.Error(t, first.Wait())
	require.Eventually(t, func() bool {
		_, err := os.Stat(filepath.Join(root, "postgres", "billing", "data", "postmaster.pid"))
		left, _ := os.ReadDir(testOptions(root, "").Layout.Instances())
		return os.IsNotExist(err) && len(left) == 0
	}, patience, 10*time.Millisecond)

	second, address := start("billing")
	assert.Equal(t, "7", query(address, "SELECT * FROM invoices"))
	stop(second)
	assert.False(t, freeport.Answers(address.Host))
}

func TestAnAppKeepsTheURLThatItIsGiven(t *testing.T) {
	root := t.TempDir()
	o := withDatabase(root, "billing")
	o.Command = o.Command[:len(o.Command)-1]
	o.Env = append(o.Env, DatabaseVariable+"=mine")
	screen := &iostreams.Buffer{}
	_, err := Run(t.Context(), o, Streams{Out: screen, Err: screen, Report: printer{screen}})
	require.NoError(t, err)
	assert.Contains(t, screen.String(), DatabaseVariable+"=mine")
	assert.NoDirExists(t, o.DatabaseDir)
}

func TestRootIsToldToGiveAURL(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	servers.PostgresProgram(t, "psql")
	o := withDatabase(t.TempDir(), "billing")
	o.Env = append(o.Env, DatabaseVariable+"=")
	screen := &iostreams.Buffer{}
	_, err := Run(t.Context(), o, Streams{Out: screen, Err: screen, Report: printer{screen}})
	assert.ErrorContains(t, err, "DATABASE_URL is not set, and PostgreSQL refuses to run as root")
}
