package pgstore_test

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/pgstore"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// loseWrite undoes the last write, which stored the job "lost", as a failover to a standby without it does.
const loseWrite = `DELETE FROM dapr_scheduler_jobs WHERE key = 'lost'; UPDATE dapr_scheduler_lease SET revision = revision - 1`

func TestFaults(t *testing.T) {
	tier.Second(t, "waits for leases to end")
	t.Parallel()
	runAll(t, map[string]func(*testing.T, database){
		"SilentDuringAWrite": silentDuringAWrite, "ReadOnly": readOnly, "ForeignLock": foreignLock, "OddDefaults": oddDefaults,
		"LostWriteWhileIdle": lostWriteWhileIdle, "WriteAfterALostWrite": writeAfterALostWrite, "LostWriteBehindASuccessor": lostWriteBehindASuccessor,
		"DumpAndRestore": dumpAndRestore, "TwoInstallations": twoInstallations,
	})
}

// The leader goes silent while its write has the row lock, and never learns of the commit.
func silentDuringAWrite(t *testing.T, d database) {
	distant, cable := d.cabled()
	leader := distant.start().await("leads")
	next := d.start().await("follows")
	d.beforeInsert(`PERFORM pg_advisory_xact_lock(1)`)
	release := d.hold(`SELECT pg_advisory_xact_lock(1)`)
	result := make(chan error, 1)
	go func() { result <- leader.put("unconfirmed") }()
	eventually.True(t, func() bool {
		return d.sql(`SELECT count(*) FROM pg_stat_activity WHERE usename = 'NAME' AND wait_event = 'advisory'`) == "1"
	}, "the write has begun")
	leader.address.Store("") // it cannot connect again
	cable.Hang()
	release()

	next.await("leads")
	require.False(t, leader.Leads())
	err := <-result
	require.Error(t, err)
	require.NotErrorIs(t, err, scheduler.ErrNotLeader, "that error promises that nothing was stored")
	require.ErrorIs(t, leader.put("late"), scheduler.ErrNotLeader)
	leader.address.Store(distant.address)
	leader.await("follows " + next.id)
	next.requireKeys("unconfirmed")
	require.False(t, next.countsAsRestored())
}

// hold runs a statement in a transaction that stays open.
func (d database) hold(statement string) (release func()) {
	conn, err := pgx.Connect(d.t.Context(), d.address)
	require.NoError(d.t, err)
	release = func() { _ = conn.Close(context.WithoutCancel(d.t.Context())) }
	d.t.Cleanup(release)
	_, err = conn.Exec(d.t.Context(), "BEGIN; "+statement)
	require.NoError(d.t, err)
	return release
}

func readOnly(t *testing.T, d database) {
	r := d.start().await("leads")
	require.NoError(t, r.put("before"))
	d.sql(`ALTER USER NAME SET default_transaction_read_only = on`)
	d.disconnect()
	require.False(t, r.await("no connection to a writable PostgreSQL").Leads())
	d.sql(`ALTER USER NAME RESET ALL`)
	r.await("leads").requireKeys("before")
	require.False(t, r.countsAsRestored())
}

func foreignLock(t *testing.T, d database) {
	r := d.start().await("leads")
	release := d.hold(`SELECT FROM dapr_scheduler_lease FOR UPDATE`)
	r.await("another session of PostgreSQL locks")
	release()
	require.NoError(t, r.await("leads").put("after"))
}

// Heartbeats, jobs and notes update one row at the same time.
func oddDefaults(t *testing.T, d database) {
	for _, setting := range []string{
		"default_transaction_isolation = serializable", "synchronous_commit = off", "bytea_output = escape", "standard_conforming_strings = off", "datestyle = german",
	} {
		d.sql(`ALTER USER NAME SET ` + setting)
	}
	r := d.start().await("leads")
	d.beforeInsert(`ASSERT current_setting('synchronous_commit') = 'on' AND current_setting('transaction_isolation') = 'read committed'`)
	var writers sync.WaitGroup
	for range 50 {
		writers.Go(func() { assert.NoError(t, r.put("job")) })
		writers.Go(func() { assert.NoError(t, r.SetNote(t.Context(), "note", "text")) })
	}
	writers.Wait()
	r.requireKeys("job")
}

func lostWriteWhileIdle(t *testing.T, d database) {
	r := d.start().await("leads")
	created := r.note("created")
	require.NoError(t, r.put("kept"))
	require.NoError(t, r.put("lost"))
	d.sql(loseWrite)
	r.awaitTerm(2)
	r.requireKeys("kept")
	require.Equal(t, created, r.note("created"))
	require.True(t, r.countsAsRestored())
	require.NotEmpty(t, r.note(schedulerapi.LostWritesNote))
	require.Equal(t, 1, strings.Count(r.log.String(), "has lost acknowledged writes"))
}

func writeAfterALostWrite(t *testing.T, d database) {
	r := d.startAs("one", (*pgstore.Store).StopRenewing).await("leads")
	require.NoError(t, r.put("lost"))
	d.sql(loseWrite)
	require.ErrorIs(t, r.put("next"), scheduler.ErrNotLeader)
	require.Equal(t, "0", d.sql(`SELECT count(*) FROM dapr_scheduler_jobs`))
}

// Only the former leader knows of the write, and the revision has passed it when that leader returns.
func lostWriteBehindASuccessor(t *testing.T, d database) {
	distant, cable := d.cabled()
	former := distant.start().await("leads")
	require.NoError(t, former.put("lost"))
	cable.Pull()
	d.sql(loseWrite)
	next := d.start().await("leads")
	require.NoError(t, next.put("a"))
	require.NoError(t, next.put("b"))
	require.NoError(t, next.stop())
	cable.Plug()
	former.awaitTerm(2)
	former.requireKeys("a", "b")
	require.True(t, former.countsAsRestored())
}

// The backup has the term of a replica that still runs.
func dumpAndRestore(t *testing.T, d database) {
	dump := filepath.Join(t.TempDir(), "dump")
	run := func(program string, args ...string) {
		output, err := exec.Command(servers.PostgresProgram(t, program), append(args, "--dbname", d.admin, "--schema", d.name)...).CombinedOutput()
		require.NoError(t, err, "%s", output)
	}
	r := d.start().await("leads")
	require.NoError(t, r.put("kept"))
	run("pg_dump", "--format=custom", "--file", dump)
	d.sql(`UPDATE dapr_scheduler_lease SET expires = NULL`)
	r.awaitTerm(2)
	require.NoError(t, r.put("lost"))

	d.sql(`DROP TABLE dapr_scheduler_lease, dapr_scheduler_replicas, dapr_scheduler_jobs, dapr_scheduler_notes`)
	r.await("are gone")
	run("pg_restore", "--section=pre-data", "--section=data", dump)
	r.await("are incomplete")
	run("pg_restore", "--section=post-data", dump)
	r.await("leads").requireKeys("kept")
	require.True(t, r.countsAsRestored())
}

func twoInstallations(t *testing.T, d database) {
	distant, cable := d.cabled()
	old := distant.start().await("leads")
	require.NoError(t, old.put("a"))
	mistaken := d.startAs("two", (*pgstore.Store).Hurry).await(`the installation "one" uses the same tables`)
	require.EqualValues(t, 1, old.candidates.Load(), "sidecars must not learn of another cluster's scheduler")
	require.NoError(t, old.stop())
	require.Never(t, mistaken.Leads, 2*time.Second, 50*time.Millisecond, "a restart must not cost an installation its jobs")
	old = distant.start().await("leads")
	require.NoError(t, mistaken.stop())

	cable.Pull()
	old.await("PostgreSQL")
	successor := d.startAs("two", (*pgstore.Store).Hurry).await("leads")
	successor.requireKeys("a")
	require.NoError(t, successor.stop())
	cable.Plug()
	old.await("another installation has taken over")
	d.sql(`UPDATE dapr_scheduler_lease SET retired = '{}'`)
	old.await("leads")
}

func TestTLSAndRotatedPassword(t *testing.T) {
	tier.Second(t, "waits for a lease to end")
	t.Parallel()
	d := newDatabase(t, servers.Postgres(t))
	issuer := httptest.NewTLSServer(nil) // its certificate is for 127.0.0.1
	issuer.Close()
	key, err := x509.MarshalPKCS8PrivateKey(issuer.TLS.Certificates[0].PrivateKey)
	require.NoError(t, err)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issuer.Certificate().Raw})
	roots := filepath.Join(t.TempDir(), "roots.pem")
	require.NoError(t, os.WriteFile(roots, certificate, 0o600))
	for name, content := range map[string][]byte{
		"server.crt": certificate, "server.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		"pg_hba.conf": []byte("host all postgres all trust\nhostssl all all all scram-sha-256\n"),
	} {
		object := d.sql(fmt.Sprintf(`SELECT lo_from_bytea(0, '\x%x')`, content))
		d.sql(fmt.Sprintf(`SELECT lo_export(%s, '%s')`, object, name)) // the server's account must own them
		require.NoError(t, os.Chmod(filepath.Join(d.sql(`SHOW data_directory`), name), 0o600))
	}
	d.sql(`ALTER SYSTEM SET ssl = on`)
	d.sql(`ALTER USER NAME PASSWORD 'hunter1'; SELECT pg_reload_conf()`)

	untrusting := strings.Replace(d.address, "disable", "verify-full", 1)
	withPassword := untrusting + "&sslrootcert=" + roots + "&password="
	d.address = untrusting
	r := d.start().await("x509")
	r.address.Store(withPassword + "hunter1")
	require.NoError(t, r.await("leads").put("a"))

	// A password that arrives in time costs no term.
	d.sql(`ALTER USER NAME PASSWORD 'hunter2'`)
	r.address.Store(withPassword + "hunter2")
	d.disconnect()
	eventually.NoError(t, eventually.Limit, func() error {
		_, err := r.Note(t.Context(), "created")
		return err
	})
	require.EqualValues(t, 1, r.terms.Load())

	d.sql(`ALTER USER NAME PASSWORD 'hunter3'`)
	d.disconnect()
	r.await("password authentication failed")
	r.address.Store(withPassword + "hunter3")
	r.await("leads").requireKeys("a")
	require.NotContains(t, r.log.String(), "hunter")
}
