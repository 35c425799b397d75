// Package localdb runs the PostgreSQL that is installed on this machine for the database of an app.
//
// Each database has a server of its own. So it needs no client to be set up, its user reaches no other database, and the
// runs of different apps do not depend on each other.
package localdb

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const (
	// URLFile in Options.Dir has the URL of the last start, for tools such as psql.
	URLFile = "url"
	// startTimeout bounds the creation of the data and the start of the server.
	startTimeout = 2 * time.Minute
	pollInterval = 20 * time.Millisecond
	user         = "app"
)

// Options describe a database.
type Options struct {
	// Dir is the absolute path of its directory, which Open creates for this user only.
	Dir string
	// Env is the environment in which the programs are found.
	Env []string
	// Session ends the server if this process is killed. Footprint is a new one.
	Session   *process.Session
	Footprint process.Footprint
	// Temporary says that the data need not survive a power failure.
	Temporary bool
}

// Database is a database that accepts connections until Close.
type Database struct {
	// URL has the password.
	URL string

	Options
	programs   string
	supervisor *process.Supervisor
	// server is nil if another process runs it.
	server *process.Process
	output process.LastLines
	unlock func() error
}

// Open starts the server of a database, and creates its data at the first start. If another process runs that server,
// Open uses it, and it ends with that process. The error may be ErrNotInstalled or ErrRoot.
func Open(ctx context.Context, o Options) (_ *Database, err error) {
	d := &Database{Options: o}
	if d.programs, err = findPrograms(o.Env, d.path("data")); err != nil {
		return nil, err
	}
	if os.Geteuid() == 0 {
		return nil, ErrRoot
	}
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout, fmt.Errorf("PostgreSQL has not started within %s", startTimeout))
	defer cancel()
	if err := atomicfile.MakeDirectory(o.Dir, 0o700); err != nil {
		return nil, err
	}
	started, err := filelock.AcquireContext(ctx, d.path("start.lock"))
	if err != nil {
		return nil, err
	}
	defer func() { _ = started() }() // The lock ends with the process at the latest.
	if isRunning, _ := filelock.Held(d.path("server.lock")); isRunning {
		url, err := atomicfile.ReadFile(d.path(URLFile))
		d.URL = strings.TrimSpace(string(url))
		return d, err
	}
	if err := d.start(ctx); err != nil {
		return nil, errors.Join(err, d.Close(context.WithoutCancel(ctx)))
	}
	return d, nil
}

func (d *Database) path(name ...string) string {
	return filepath.Join(d.Dir, filepath.Join(name...))
}

func (d *Database) start(ctx context.Context) (err error) {
	if d.unlock, err = filelock.AcquireContext(ctx, d.path("server.lock")); err != nil {
		return err
	}
	if d.supervisor, err = process.NewSupervisor(d.Footprint, d.Session); err != nil {
		return err
	}
	if !layout.Exists(d.path("data")) {
		if err := d.create(ctx); err != nil {
			return err
		}
	}
	password, err := atomicfile.ReadFile(d.path("password"))
	if err != nil {
		return err
	}
	listener, err := freeport.Listen("127.0.0.1", 0, "")
	if err != nil {
		return err
	}
	port := strconv.Itoa(freeport.Port(listener))
	_ = listener.Close() // PostgreSQL cannot inherit it.
	d.server, err = d.launch("postgres", "-D", d.path("data"), "-p", port, "-c", "listen_addresses=127.0.0.1", "-c", "unix_socket_directories=",
		"-c", "fsync="+strconv.FormatBool(!d.Temporary))
	if err != nil {
		return err
	}
	for !d.isReady() {
		if d.server.Ended() {
			return d.failure("postgres", d.server)
		}
		if !backoff.Sleep(ctx, pollInterval) {
			return context.Cause(ctx)
		}
	}
	d.URL = fmt.Sprintf("postgresql://%s:%s@127.0.0.1:%s/postgres?sslmode=disable", user, password, port)
	return atomicfile.WriteTemporary(d.path(URLFile), []byte(d.URL+"\n"), 0o600)
}

// create gives the data its name only when it is complete, so that a killed command can be repeated.
func (d *Database) create(ctx context.Context) error {
	unfinished := d.path("data.new")
	if err := os.RemoveAll(unfinished); err != nil {
		return err
	}
	if err := atomicfile.WriteFile(d.path("password"), []byte(rand.Text()), 0o600); err != nil {
		return err
	}
	args := []string{"--pgdata", unfinished, "--username", user, "--pwfile", d.path("password"), "--auth", "scram-sha-256", "--encoding", "UTF8", "--no-locale"}
	if d.Temporary {
		args = append(args, "--no-sync")
	}
	initdb, err := d.launch("initdb", args...)
	if err != nil {
		return err
	}
	select {
	case <-initdb.Done:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if !initdb.State.Success() {
		return d.failure("initdb", initdb)
	}
	return atomicfile.Rename(unfinished, d.path("data"))
}

// launch starts a program without the variables that are meant for another server. On macOS, the server needs a locale.
func (d *Database) launch(name string, args ...string) (*process.Process, error) {
	cmd := exec.Command(program(d.programs, name), args...)
	cmd.Dir = d.Dir
	cmd.Env = slices.DeleteFunc(slices.Clone(d.Env), func(variable string) bool { return strings.HasPrefix(variable, "PG") })
	cmd.Env = append(cmd.Env, "LC_ALL=C")
	return process.Launch(d.supervisor, process.AppPart, cmd, &d.output, nil)
}

// isReady reads the server's lock file, as pg_ctl does. That of a killed server has another process ID.
func (d *Database) isReady() bool {
	const pidLine, statusLine = 0, 7
	text, _ := os.ReadFile(d.path("data", "postmaster.pid")) // It does not exist at first.
	lines := strings.Split(string(text), "\n")
	return len(lines) > statusLine && strings.TrimSpace(lines[pidLine]) == strconv.Itoa(d.server.PID) && strings.TrimSpace(lines[statusLine]) == "ready"
}

func (d *Database) failure(name string, p *process.Process) error {
	p.Drain()
	text := printable.Sprintf("%s has exited with code %d", program(d.programs, name), process.ExitCode(p.State))
	for _, line := range d.output.Lines() {
		text += printable.Sprintf("\n  | %s", line)
	}
	return printable.KeepLines(errors.New(text))
}

// Wait returns why the server has ended by itself, or nil when ctx ends first. Let it return before Close.
func (d *Database) Wait(ctx context.Context) error {
	if d.server == nil {
		return nil
	}
	select {
	case <-d.server.Done:
		return d.failure("postgres", d.server)
	case <-ctx.Done():
		return nil
	}
}

// Close ends the server, unless another process runs it. Once ctx is canceled, it kills the server.
func (d *Database) Close(ctx context.Context) (err error) {
	if d.server != nil && !d.server.Ended() {
		if p, err := os.FindProcess(d.server.PID); err == nil {
			_ = p.Signal(os.Interrupt) // After SIGTERM, it would wait for each client, such as an editor. Windows has only the next step.
		}
	}
	if d.supervisor != nil {
		err = errors.Join(d.supervisor.End(ctx), d.supervisor.Close())
	}
	if d.unlock != nil {
		err = errors.Join(err, d.unlock())
	}
	return err
}
