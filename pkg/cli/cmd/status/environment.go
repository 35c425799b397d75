package status

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/health"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/release"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// environmentStatus is the output of "dapr status -e".
type environmentStatus struct {
	Project     string `json:"project"`
	Environment string `json:"environment"`
	Namespace   string `json:"namespace"`
	release.Status
	Servers []serverStatus `json:"servers"`
	// Backups is nil if the project has no scheduled ones.
	Backups *health.Backups `json:"backups,omitempty"`
}

type serverStatus struct {
	health.Server
	// Problem says why the use is unknown.
	Problem string `json:"problem,omitempty"`
}

func environmentRun(ctx context.Context, opts *statusOptions) error {
	cluster, err := opts.Cluster()
	if err != nil {
		return err
	}
	e := opts.Environment
	s := environmentStatus{Project: e.Project, Environment: e.Name, Namespace: e.Namespace, Servers: []serverStatus{}}
	project := health.Project{Cluster: cluster, Name: e.Project, Namespace: e.Namespace}
	var servers []health.Server
	var serversErr, backupsErr error
	var reading sync.WaitGroup
	reading.Go(func() { servers, serversErr = project.Servers(ctx) })
	reading.Go(func() { s.Backups, backupsErr = project.Backups(ctx) })
	s.Status, err = (&release.Release{Cluster: cluster, Name: e.Project, Namespace: e.Namespace}).Status(ctx)
	reading.Wait()
	if errors.Is(err, release.ErrNotDeployed) {
		return fmt.Errorf(`%s is not deployed in %s: run "dapr deploy -e %[2]s"`, e.Project, e.Name)
	}
	if err := errors.Join(err, serversErr, backupsErr); err != nil {
		return err
	}
	for _, server := range servers {
		shown := serverStatus{Server: server}
		if server.Err != nil {
			shown.Problem = server.Err.Error()
		}
		s.Servers = append(s.Servers, shown)
	}
	if cmdutil.IsData(opts.output) {
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, s)
	}
	return s.write(opts.IOStreams.Out, opts.Now())
}

func (s environmentStatus) write(w io.Writer, now time.Time) error {
	fmt.Fprintln(w, printable.Sprintf("%s in %s (namespace %s)", s.Project, s.Environment, s.Namespace))
	for _, table := range []cmdutil.Table{s.appTable(), s.migrationTable(), s.releaseTable(now), s.serverTable()} {
		if len(table.Rows) == 0 {
			continue
		}
		fmt.Fprintln(w)
		if err := table.Write(w); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintln(w, "\nLast backup: "+s.lastBackup(now))
	return err
}

// longDigest matches a digest, and its first characters. Those are enough for a table.
var longDigest = regexp.MustCompile(`(@sha256:[0-9a-f]{12})[0-9a-f]+$`)

func (s environmentStatus) appTable() cmdutil.Table {
	table := cmdutil.Table{Headers: []string{"APP_ID", "HEALTH", "READY", "COMMIT", "HOSTS", "IMAGE", "PROBLEM"}}
	for _, app := range s.Apps {
		table.Rows = append(table.Rows, []string{
			app.AppID, app.Health, fmt.Sprintf("%d/%d", app.Ready, app.Replicas), versionOf(app.Commit, app.Dirty),
			strings.Join(app.Hosts, ","), longDigest.ReplaceAllString(app.Image, "$1"), app.Problem,
		})
	}
	return table
}

func (s environmentStatus) migrationTable() cmdutil.Table {
	table := cmdutil.Table{Headers: []string{"MIGRATION", "STATE", "LOG"}}
	for _, m := range s.Migrations {
		table.Rows = append(table.Rows, []string{m.AppID, m.State, "dapr logs -e " + s.Environment + " " + m.AppID})
	}
	return table
}

func (s environmentStatus) releaseTable(now time.Time) cmdutil.Table {
	table := cmdutil.Table{Headers: []string{"REVISION", "AGE", "RESULT", "COMMIT", "DESCRIPTION"}}
	for _, r := range s.Releases {
		table.Rows = append(table.Rows, []string{strconv.Itoa(r.Revision), ageOf(r.Time, now), string(r.Result), versionOf(r.Commit, r.Dirty), r.Description})
	}
	return table
}

func (s environmentStatus) serverTable() cmdutil.Table {
	table := cmdutil.Table{Headers: []string{"SERVER", "VOLUME", "MEMORY", "PROBLEM"}}
	for _, server := range s.Servers {
		table.Rows = append(table.Rows, []string{server.Name, describeUse(server.Volume), describeUse(server.Memory), server.Problem})
	}
	return table
}

func (s environmentStatus) lastBackup(now time.Time) string {
	b := s.Backups
	if b == nil {
		return "none is scheduled"
	}
	text := "none yet"
	if !b.LastSuccess.IsZero() {
		text = ageOf(b.LastSuccess, now) + " ago"
	}
	switch {
	case b.Suspended:
		return text + "; the schedule is suspended"
	case b.Failed:
		return text + "; the last attempt has failed"
	case b.IsOverdue(now):
		return text + "; the next one is overdue"
	}
	return text + "; the next one is due at " + b.Due.Format("2006-01-02 15:04 MST")
}

// ageOf is never negative, although the clock of another machine has written the time.
func ageOf(t, now time.Time) string { return cmdutil.Age(max(0, now.Sub(t))) }

func versionOf(commit string, isDirty bool) string {
	return projectchart.Provenance{Commit: commit, Dirty: isDirty}.Version()
}

func describeUse(use health.Use) string {
	if use.Total == 0 {
		return ""
	}
	return fmt.Sprintf("%s of %s (%.0f%%)", quantity.Format(use.Used), quantity.Format(use.Total), 100*use.Share())
}
