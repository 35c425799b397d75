package faults

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// database is PostgreSQL with a synchronous standby. The name "database" leads to the primary.
type database struct {
	*network
	primary, standby *host
}

func newDatabase(n *network) *database {
	n.t.Helper()
	d := &database{network: n, primary: n.add("database-0", "database"), standby: n.add("database-1", "")}
	d.run(d.primary, "initdb", "--pgdata", dataDir(d.primary), "--auth", "trust", "--encoding", "UTF8", "--no-sync")
	access := "host all all all trust\nhost replication all all trust\n"
	require.NoError(n.t, os.WriteFile(filepath.Join(dataDir(d.primary), "pg_hba.conf"), []byte(access), 0o600))
	d.serve(d.primary)
	d.addStandby()
	return d
}

func dataDir(h *host) string { return filepath.Join(scratch, h.Name) }

// asPostgres returns a command for the server's account, because PostgreSQL refuses to run as root.
func asPostgres(h *host, args ...string) *exec.Cmd {
	return h.command(append([]string{"setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"}, args...)...)
}

func (d *database) run(h *host, args ...string) string {
	d.t.Helper()
	output, err := asPostgres(h, args...).CombinedOutput()
	require.NoError(d.t, err, "%s\n%s", args, output)
	return strings.TrimSpace(string(output))
}

func (d *database) sql(statement string) string {
	d.t.Helper()
	return d.run(d.primary, "psql", "--host", "127.0.0.1", "-Atc", statement)
}

func (d *database) serve(h *host) {
	d.t.Helper()
	h.Process = rig.Run(d.t, asPostgres(h, "postgres", "-D", dataDir(h), "-h", "0.0.0.0", "-k", ""))
	h.Process.Await("PostgreSQL is ready", func() bool { return asPostgres(h, "pg_isready", "--host", "127.0.0.1").Run() == nil })
}

// addStandby copies the primary. Afterwards, a commit returns only when the standby has it.
func (d *database) addStandby() {
	d.t.Helper()
	require.NoError(d.t, os.RemoveAll(dataDir(d.standby)))
	d.run(d.standby, "pg_basebackup", "--host", d.primary.Name, "--pgdata", dataDir(d.standby), "--write-recovery-conf", "--checkpoint", "fast", "--no-sync")
	d.serve(d.standby)
	d.waitForStandbys("*")
	eventually.True(d.t, func() bool { return d.sql("select sync_state from pg_stat_replication") == "sync" }, "the standby is synchronous")
}

// waitForStandbys sets the standbys for which a commit waits.
func (d *database) waitForStandbys(names string) {
	d.t.Helper()
	d.sql("alter system set synchronous_standby_names = '" + names + "'")
	d.sql("select pg_reload_conf()")
}

// failOver lets the primary vanish, and gives its role and its name to the standby.
func (d *database) failOver() {
	d.t.Helper()
	d.cut(d.primary, d.hosts...)
	d.primary.Process.Signal(syscall.SIGQUIT) // unlike SIGKILL, it ends the server's children too
	d.primary.Process.Wait()
	d.primary, d.standby = d.standby, d.primary
	d.waitForStandbys("")
	require.Equal(d.t, "t", d.sql("select pg_promote()"))
	d.primary.service, d.standby.service = "database", ""
	d.announce()
}
