package pgstore_test

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/pgstore"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/storetest"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func (d database) subject() storetest.Subject {
	var open *replica
	return storetest.Subject{
		Open: func() scheduler.Store {
			if open != nil {
				require.NoError(d.t, open.stop())
				d.sql(`UPDATE dapr_scheduler_lease SET expires = NULL`) // a busy machine may have cut the release short
			}
			open = d.startAs("one", (*pgstore.Store).StopRenewing).await("leads")
			return open
		},
		Fill: func() func() { return d.beforeInsert(`RAISE disk_full`) },
		Depose: func() {
			d.sql(`UPDATE dapr_scheduler_lease SET expires = now()`)
			next := d.start().await("leads")
			former := open
			open = next
			require.True(d.t, former.Leads(), "only the database can refuse its write")
		},
	}
}

func TestStore(t *testing.T) {
	t.Parallel()
	runAll(t, map[string]func(*testing.T, database){
		"Contract": contract, "Notes": notes, "Election": election, "NewerFormat": newerFormat, "Check": check, "OldBackup": oldBackup,
	})
}

func contract(t *testing.T, d database) {
	storetest.Run(t, func(t *testing.T) storetest.Subject { return newDatabase(t, d.admin).subject() })
}

func TestContractBehindPgBouncer(t *testing.T) {
	t.Parallel()
	tier.Second(t, "needs pgbouncer")
	server := servers.Postgres(t)
	pooler := servers.PgBouncer(t, server, "default_pool_size = 2\nserver_reset_query_always = 1")
	storetest.Run(t, func(t *testing.T) storetest.Subject {
		d := database{t: t, name: "public", admin: server, address: pooler}
		d.sql(`DROP SCHEMA public CASCADE; CREATE SCHEMA public`)
		return d.subject()
	})
}

func notes(t *testing.T, d database) {
	r := d.start().await("leads")
	require.NotEmpty(t, r.note("created"))
	require.False(t, r.countsAsRestored())
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	for _, key := range []string{"a%/1", "a%/2", "ab/1", "ba%/"} {
		require.NoError(t, r.SetNote(gone, key, "first"))
		require.NoError(t, r.SetNote(t.Context(), key, "of "+key))
	}
	found, err := r.Notes(t.Context(), "a%/")
	require.NoError(t, err)
	require.Equal(t, map[string]string{"a%/1": "of a%/1", "a%/2": "of a%/2"}, found)
	require.NoError(t, r.DeleteNotes(t.Context(), "a%/"))
	require.Empty(t, r.note("a%/1"))
	found, err = r.Notes(t.Context(), "")
	require.NoError(t, err)
	require.Len(t, found, 4)
	r.requireKeys()
}

// The replicas also create the tables at the same time.
func election(t *testing.T, d database) {
	all := []*replica{d.start(), d.start(), d.start()}
	var written []string
	for len(all) > 0 {
		eventually.True(t, func() bool { return slices.ContainsFunc(all, (*replica).Leads) }, "one leads")
		i := slices.IndexFunc(all, (*replica).Leads)
		leader := all[i]
		eventually.True(t, func() bool { return leader.candidates.Load() == int64(len(all)) }, "the leader knows all replicas")
		all = slices.Delete(all, i, i+1)
		for _, r := range all {
			require.ErrorIs(t, r.await("follows "+leader.id).put("follower"), scheduler.ErrNotLeader)
		}
		leader.requireKeys(written...)
		require.NoError(t, leader.put(leader.id))
		written = append(written, leader.id)
		require.False(t, leader.countsAsRestored())
		require.NoError(t, leader.stop())
		require.Empty(t, leader.log.String())
	}
}

func newerFormat(t *testing.T, d database) {
	require.NoError(t, d.start().await("leads").stop())
	d.sql(`UPDATE dapr_scheduler_lease SET format = 2; DROP TABLE dapr_scheduler_replicas`)
	require.ErrorIs(t, d.start().await("stopping").stop(), pgstore.ErrFormat)
}

func check(t *testing.T, d database) {
	_, found, err := pgstore.Check(t.Context(), fixed(d.address))
	require.NoError(t, err)
	require.Empty(t, found)
	require.Empty(t, d.sql(`SELECT to_regclass('dapr_scheduler_jobs')`))

	r := d.start().await("leads")
	require.NoError(t, r.put("a"))
	jobs, found, err := pgstore.Check(t.Context(), fixed(d.address))
	require.NoError(t, err)
	require.Equal(t, 1, jobs)
	require.Equal(t, r.note("created"), found["created"])

	d.sql(`REVOKE DELETE ON dapr_scheduler_jobs FROM NAME`)
	for settings, want := range map[string]string{
		"": "may create, read and write", "&search_path=missing": "needs a schema", "&default_transaction_read_only=on": "read only",
	} {
		_, _, err = pgstore.Check(t.Context(), fixed(d.address+settings))
		require.ErrorContains(t, err, want)
	}
}

func oldBackup(t *testing.T, d database) {
	require.NoError(t, d.start().await("leads").stop())
	d.sql(`UPDATE dapr_scheduler_lease SET expires = '2020-01-02T03:04:05Z'`)
	r := d.start().await("leads")
	require.True(t, r.countsAsRestored())
	require.Equal(t, "2020-01-02T03:04:05Z", r.note("last-used-v1"))
	require.Equal(t, r.note("restored"), r.note("last-used-v1-resumed"))
}

func TestErrorsDoNotShowThePassword(t *testing.T) {
	for _, address := range []string{
		"postgres://shop:hunter2@db:port/shop", "postgres://db/shop?password=hunter2&sslmode=some", "postgres://shop:12/hunter2@db/shop",
		"postgres://shop:a@hunter2#b@db/shop", "postgres://shop:12?hunter2@db/shop", "password=a hunter2 host=db", "host=db;password=hunter2",
		"jdbc:postgresql://shop:hunter2@db/shop?ssl=true", "hunter2",
	} {
		err := fixed(address).Validate()
		require.ErrorContains(t, err, "is not valid", address)
		require.NotContains(t, err.Error(), "hunter2")
	}
	for _, address := range []string{"postgres://me%40shop:a%2Fb=@one:1,two:2/shop?search_path=dapr\n", "host=db user=me@shop password='a b@/='"} {
		require.NoError(t, fixed(address).Validate())
	}
}
