package pgstore_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/pgstore"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestChangedConnectionString(t *testing.T) {
	tier.Second(t, "waits for leases to end")
	t.Parallel()
	runAll(t, map[string]func(*testing.T, database){
		"NextWrite": nextWriteAfterAChange, "FollowerFirst": followerChangesFirst, "Undone": changeIsUndone, "SameTables": changeKeepsTheTables,
		"Typo": typoInOneReplica, "UndoneMove": moveIsUndone, "FailedLockout": lockoutFails,
	})
}

// copied returns a database with a copy of the tables.
func (d database) copied() database {
	next := newDatabase(d.t, d.admin)
	for _, table := range []string{"lease", "replicas", "jobs", "notes"} {
		next.sql(strings.NewReplacer("$new", "dapr_scheduler_"+table, "$old", d.name+".dapr_scheduler_"+table).
			Replace(`CREATE TABLE $new (LIKE $old INCLUDING ALL); INSERT INTO $new TABLE $old; ALTER TABLE $new OWNER TO NAME`))
	}
	return next
}

func (d database) jobs() string {
	return d.sql(`SELECT string_agg(encode(key, 'escape'), ' ' ORDER BY key) FROM dapr_scheduler_jobs`)
}

func nextWriteAfterAChange(t *testing.T, d database) {
	r := d.startAs("one", (*pgstore.Store).StopRenewing).await("leads")
	r.address.Store(d.copied().address)
	require.ErrorIs(t, r.put("late"), scheduler.ErrNotLeader)
	require.Empty(t, d.jobs())
}

// Pods get a changed Secret at different times.
func followerChangesFirst(t *testing.T, d database) {
	slow := d.start().await("leads")
	quick := d.start().await("follows")
	require.NoError(t, slow.put("early"))
	restored := d.copied()
	quick.address.Store(restored.address)
	require.ErrorIs(t, slow.await("has left this database").put("refused"), scheduler.ErrNotLeader)
	require.NoError(t, quick.await("leads").put("late"))
	slow.address.Store(restored.address)
	slow.await("follows " + quick.id)
	require.Equal(t, "early", d.jobs())
	require.Equal(t, "early late", restored.jobs())
	require.Empty(t, quick.note(schedulerapi.LostWritesNote))
}

func typoInOneReplica(t *testing.T, d database) {
	mistyped := d.start().await("leads")
	healthy := d.start().await("follows")
	mistyped.address.Store(strings.Replace(d.address, d.name, "nobody", 1))
	mistyped.await("no connection")
	require.NotContains(t, d.sql(`SELECT term FROM dapr_scheduler_lease`), "left")
	require.NoError(t, healthy.await("leads").put("a"))

	// The lockout begins when the replica has found the jobs elsewhere.
	mistyped.address.Store(d.copied().address)
	mistyped.await("leads")
	require.ErrorIs(t, healthy.await("has left this database").put("refused"), scheduler.ErrNotLeader)
}

func moveIsUndone(t *testing.T, d database) {
	r := d.start().await("leads")
	r.address.Store(d.copied().address)
	r.awaitTerm(2)
	r.address.Store(d.address)
	r.awaitTerm(3)
}

func lockoutFails(t *testing.T, d database) {
	r := d.start().await("leads")
	restored := d.copied()
	d.sql(`ALTER USER NAME NOLOGIN`)
	r.address.Store(restored.address)
	r.awaitTerm(2)
	require.Contains(t, r.log.String(), "could not lock the other replicas out")
}

func changeIsUndone(t *testing.T, d database) {
	r := d.start().await("leads")
	require.NoError(t, r.put("a"))
	for mistake, reason := range map[string]string{newDatabase(t, d.admin).address: "are gone", "hunter2": "is not valid"} {
		r.address.Store(mistake)
		r.await(reason).address.Store(d.address)
		r.await("leads").requireKeys("a")
		require.False(t, r.countsAsRestored())
	}
}

// A secret manager may rotate the user, and may empty the file before it writes.
func changeKeepsTheTables(t *testing.T, d database) {
	r := d.startAs("one", (*pgstore.Store).StopRenewing).await("leads")
	for _, address := range []string{d.address + "&password=new", "", d.admin + "&search_path=" + d.name} {
		r.address.Store(address)
		require.NoError(t, r.put("a"), address)
	}
	require.Empty(t, r.log.String())
}
