// Package backup has the backups that run inside a cluster.
//
// Main is "controlplane scheduler backup": it exports the scheduler's jobs to a directory on a schedule, and prints these
// files for a restore. It is a service and not a CronJob, so that its volume is bound while Helm waits, it has metrics,
// and "kubectl exec" can reach the files.
//
// ProjectMain is "controlplane backup", which saves and restores a Project in the pods of that project's chart.
package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"time"
	_ "time/tzdata" // the image has no time zones

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

const (
	defaultDir = "/var/run/data/dapr-scheduler-backup"
	// maxKeep is the largest value of --keep.
	maxKeep = 10_000
)

const about = `backup exports the scheduler's jobs and reminders to a directory, on a schedule.

"backup list" shows the backups. "backup print NAME" writes one to the standard output, for "dapr scheduler import".
NAME may be latest. Both take --folder.`

// options are the values of the flags.
type options struct {
	dir, schedule                           string
	keep                                    int
	schedulerAddress                        string
	trustDomain, anchorsFile, sentryAddress string
	mode                                    string
}

// Main runs the service, or its command list or print. It has already printed the error that it returns.
func Main(ctx context.Context, args []string, env service.LookupEnv, stdout, stderr io.Writer) error {
	if len(args) > 0 && (args[0] == "list" || args[0] == "print") {
		err := runCommand(args[0], args[1:], stdout)
		if err != nil {
			fmt.Fprintf(stderr, "backup %s: %v\n", args[0], err)
		}
		return err
	}
	return service.Run(ctx, service.Options{
		Name: "backup", About: about, Args: args, Env: env, Stdout: stdout, Stderr: stderr,
	}, func(fs *pflag.FlagSet) service.Body {
		o := &options{}
		fs.StringVar(&o.dir, "folder", defaultDir, "directory for the backups")
		fs.StringVar(&o.schedule, "schedule", "@hourly", `when to make a backup: six cron fields in UTC, a name such as @daily, or "@every 30m"`)
		fs.IntVar(&o.keep, "keep", 48, "how many backups to keep. The last one from before a loss of the scheduler's data stays too")
		fs.StringVar(&o.schedulerAddress, "scheduler-address", "", "address of any replica of the scheduler (default: dapr-scheduler-server-a.NAMESPACE.svc:443)")
		fs.StringVar(&o.mode, "mode", "standalone", "standalone or kubernetes")
		fs.StringVar(&o.trustDomain, "trust-domain", "localhost", "trust domain of the control plane")
		fs.StringVar(&o.anchorsFile, "trust-anchors-file", "/var/run/secrets/dapr.io/tls/ca.crt", "PEM file of the roots to trust")
		fs.StringVar(&o.sentryAddress, "sentry-address", "", "address of the certificate authority (default: dapr-sentry.NAMESPACE.svc:443)")
		return o.run
	})
}

// validate returns the schedule.
func (o *options) validate() (schedule.Schedule, error) {
	s, err := schedule.Parse(o.schedule)
	if err != nil {
		return s, service.Usagef("--schedule: %v", err)
	}
	now := time.Now().Truncate(time.Second)
	switch next, repeats := s.Next(now); {
	case !repeats || next.Sub(now) < time.Second:
		return s, service.Usagef("--schedule %q has no next time, or repeats within a second: use a schedule such as @hourly", o.schedule)
	case o.keep < 1 || o.keep > maxKeep:
		return s, service.Usagef("--keep %d: must be from 1 to %d", o.keep, maxKeep)
	case o.mode != "standalone" && o.mode != "kubernetes":
		return s, service.Usagef("--mode %q: use standalone or kubernetes", o.mode)
	}
	return s, nil
}

func (o *options) run(ctx context.Context, p *service.Process) error {
	times, err := o.validate()
	if err != nil {
		return err
	}
	namespace := cmp.Or(p.Env.Get("NAMESPACE"), "default")
	id := security.ID{TrustDomain: o.trustDomain, Namespace: namespace, AppID: schedulerapi.BackupAppID}
	identity, err := p.Identity(id, cmp.Or(o.sentryAddress, "dapr-sentry."+namespace+".svc:443"), o.anchorsFile, o.mode == "kubernetes")
	if err != nil {
		return err
	}
	scheduler := security.ID{TrustDomain: o.trustDomain, Namespace: namespace, AppID: security.Scheduler}
	credentials := deadpeer.Credentials(identity.ClientCredentials(security.Exactly(scheduler)))
	address := cmp.Or(o.schedulerAddress, "dapr-scheduler-server-a."+namespace+".svc:443")

	// Each attempt has its own connection, so that it does not stay with a replica that is cut off from the others.
	connect := func() (source, error) {
		conn, err := grpc.NewClient("passthrough:///"+address, deadpeer.FollowDNS(net.DefaultResolver, address),
			grpc.WithTransportCredentials(credentials), grpc.WithNoProxy(), grpc.WithDefaultCallOptions(schedulerapi.LargeAnswers()))
		if err != nil {
			return nil, fmt.Errorf("--scheduler-address %s: %w", address, err)
		}
		return remote{schedulerapi.NewAdminClient(conn), conn, schedulerapi.ScopedApp{Namespace: namespace, AppID: id.AppID}}, nil
	}
	r := &runner{dir: dir(o.dir), times: times, keep: o.keep, connect: connect, log: p.Log, metrics: newMetrics(p.Metrics)}
	if err := r.prepare(); err != nil {
		return err
	}

	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return p.RunIdentity(ctx, identity) })
	g.Go(func() error {
		select {
		case <-identity.Ready():
			r.run(ctx)
		case <-ctx.Done():
		}
		return nil
	})
	// Failed backups do not make the pod unready, because that would undo an upgrade of the control plane.
	p.Ready()
	return g.Wait()
}

// remote is the source at the other end of a connection.
type remote struct {
	schedulerapi.Admin
	conn *grpc.ClientConn
	self schedulerapi.ScopedApp
}

func (r remote) Created(ctx context.Context) (time.Time, error) {
	state, err := schedulerapi.CheckRecovery(ctx, r.conn, r.self)
	return cmp.Or(state.Founded, state.Created), err
}

func (r remote) Close() error { return r.conn.Close() }
