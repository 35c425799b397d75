package backup

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/signals"
)

const projectAbout = `Usage: controlplane backup install DIRECTORY | save [NAME] | login TARGET | wait | list | print NAME | restore TARGET

Saves and restores a project. The chart of "dapr deploy" runs this role, and "dapr backup" and "dapr restore" call it.`

// idleLimit is how long the pod waits for a command, and so how long it outlives a killed CLI.
const idleLimit = 2 * time.Minute

// agent is the program in the pod of a project's backup. The template backup.yaml of the project's chart sets its variables.
type agent struct {
	env     service.LookupEnv
	in      io.Reader
	out     io.Writer
	sidecar *podSidecar
	shelf   shelf
	// workDir ends with the pod.
	workDir string
}

// ProjectMain runs one of the commands of package backupapi. It has already printed the error that it returns.
func ProjectMain(ctx context.Context, args []string, env service.LookupEnv, stdin io.Reader, stdout, stderr io.Writer) error {
	if len(args) == 1 && slices.Contains([]string{"--help", "-h"}, args[0]) {
		_, err := fmt.Fprintln(stdout, projectAbout)
		return err
	}
	sig, stop := signals.Notify(ctx)
	defer stop()
	sidecar := &podSidecar{address: "127.0.0.1:" + cmp.Or(env.Get("DAPR_HTTP_PORT"), "3500"), token: env.Get("DAPR_API_TOKEN")}
	keep, _ := strconv.Atoi(env.Get("BACKUP_KEEP")) // The chart's schema checks it.
	a := &agent{
		env: env, in: stdin, out: stdout, sidecar: sidecar, workDir: env.Get("BACKUP_WORK_DIR"),
		shelf: shelf{dir: env.Get("BACKUP_DIR"), keep: max(keep, 1), store: env.Get("BACKUP_STORE"), namespace: env.Get("NAMESPACE"), sidecar: sidecar},
	}
	err := a.run(sig.Stop, args)
	if err != nil {
		fmt.Fprintln(stderr, "backup:", err)
	}
	return err
}

func (a *agent) run(ctx context.Context, args []string) error {
	if len(args) == 0 || len(args) > 2 {
		return service.Usagef("give one command, and at most one argument; --help lists them")
	}
	command, argument := args[0], strings.Join(args[1:], "")
	var do func(ctx context.Context, argument string) error
	// The pod's own process keeps the sidecar, and each other one keeps the pod.
	keep := a.keepPod
	switch command {
	case backupapi.Install:
		return install(argument)
	case backupapi.Login:
		return a.login(ctx, argument)
	case backupapi.Save:
		do = a.save
		keep = a.sidecar.keep
	case backupapi.Wait:
		do = a.wait
		keep = a.sidecar.keep
	case backupapi.List:
		do = a.list
	case backupapi.Print:
		do = a.print
	case backupapi.Restore:
		do = a.restore
	default:
		return service.Usagef("unknown command %q; --help lists them", command)
	}
	if a.workDir == "" {
		return service.Usagef(`this role runs only in the pods of a project's chart: use "dapr backup"`)
	}
	ctx, cancel := context.WithCancel(ctx)
	var keeping sync.WaitGroup
	defer keeping.Wait()
	defer cancel()
	keeping.Go(func() { keep(ctx) })
	if err := a.sidecar.awaitReady(ctx); err != nil {
		return err
	}
	return do(ctx, argument)
}

// install stands in for cp, which the runtime's image does not have.
func install(dir string) error {
	if dir == "" {
		return service.Usagef("give the directory")
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	program, err := os.Open(self)
	if err != nil {
		return err
	}
	defer program.Close()
	return atomicfile.WriteStream(filepath.Join(dir, "controlplane"), func(w io.Writer) error {
		_, err := io.Copy(w, program)
		return err
	}, 0o755)
}

// project returns one without its Values.
func (a *agent) project() *Project {
	p := &Project{
		Name: a.env.Get("BACKUP_PROJECT"), Namespace: a.env.Get("NAMESPACE"), Postgres: a.env.Get("BACKUP_POSTGRES"),
		Apps: strings.Fields(a.env.Get("BACKUP_APPS")), Scheduler: a.sidecar.callScheduler,
		Report: func(format string, args ...any) { fmt.Fprintf(a.out, format+"\n", args...) },
	}
	for i, appID := range strings.Fields(a.env.Get("BACKUP_DATABASES")) {
		variable := "BACKUP_DATABASE_" + strconv.Itoa(i)
		p.Databases = append(p.Databases, Database{AppID: appID, Connection: a.env.Get(variable), Reader: a.env.Get(variable + "_READER")})
	}
	if host := a.env.Get("BACKUP_REDIS"); host != "" {
		p.Redis = &redis.Options{Addr: host, Password: a.env.Get("BACKUP_REDIS_PASSWORD")}
	}
	if p.Redis != nil && a.env.Get("BACKUP_REDIS_TLS") == "true" {
		p.Redis.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return p
}

func (a *agent) save(ctx context.Context, name string) error {
	name = cmp.Or(name, backupapi.Name(backupapi.Nightly, time.Now()))
	if _, isBackup := backupapi.ParseName(name); !isBackup {
		return service.Usagef("%q is not the name of a backup", name)
	}
	values, err := os.ReadFile(a.env.Get("BACKUP_VALUES"))
	if err != nil {
		return fmt.Errorf("read the values of the release: %w", err)
	}
	p := a.project()
	p.Values = values
	err = a.shelf.add(ctx, name, func(w io.Writer) error {
		_, err := p.Save(ctx, w, time.Now())
		return err
	})
	if err == nil {
		p.Report("Saved %s", name)
	}
	return err
}

func (a *agent) usedPath() string { return filepath.Join(a.workDir, "used") }

// keepPod tells wait that a command runs, until ctx ends.
func (a *agent) keepPod(ctx context.Context) {
	for more := true; more; more = backoff.Sleep(ctx, idleLimit/10) {
		_ = os.WriteFile(a.usedPath(), []byte("used"), 0o600) // Otherwise the pod ends, and the command fails with it.
	}
}

func (a *agent) wait(ctx context.Context, _ string) error {
	for used := time.Now(); time.Since(used) < idleLimit && backoff.Sleep(ctx, time.Second); {
		if info, err := os.Stat(a.usedPath()); err == nil {
			used = info.ModTime()
		}
	}
	return nil
}

func (a *agent) list(ctx context.Context, _ string) error {
	all, err := a.shelf.list(ctx)
	if err != nil {
		return err
	}
	return json.NewEncoder(a.out).Encode(all)
}

func (a *agent) print(ctx context.Context, name string) error {
	content, err := a.shelf.open(ctx, name)
	if err != nil {
		return err
	}
	defer content.Close()
	_, err = io.Copy(a.out, content)
	return err
}

func parseTarget(argument string) (target backupapi.Target, err error) {
	if err := json.Unmarshal([]byte(argument), &target); err != nil {
		return target, service.Usagef("the target: %v", err)
	}
	return target, nil
}

func (a *agent) login(ctx context.Context, argument string) error {
	target, err := parseTarget(argument)
	if err != nil {
		return err
	}
	return a.project().TryLogins(ctx, target)
}

// restore changes nothing before it has all of the backup, and has checked it.
func (a *agent) restore(ctx context.Context, argument string) error {
	target, err := parseTarget(argument)
	if err != nil {
		return err
	}
	received, err := os.CreateTemp(a.workDir, "received")
	if err != nil {
		return err
	}
	defer os.Remove(received.Name())
	defer received.Close()
	size, err := io.Copy(received, a.in)
	if err != nil {
		return fmt.Errorf("receive the backup: %w", err)
	}
	f, err := backupapi.Open(received, size)
	if err != nil {
		return fmt.Errorf("the backup that has arrived: %w", err)
	}
	p := a.project()
	if err := p.Restore(ctx, f, target); err != nil {
		return err
	}
	p.Report(backupapi.Restored)
	return nil
}
