package pgstore_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdstore"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/pgstore"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// A database is a user with a schema of the same name, and no other rights.
type database struct {
	t *testing.T
	// admin is the connection string of the superuser, and address that of the user.
	name, admin, address string
}

func newDatabase(t *testing.T, server string) database {
	t.Helper()
	d := database{t: t, name: "u" + strings.ToLower(rand.Text()), admin: server}
	d.address = strings.Replace(server, "postgres@", d.name+"@", 1)
	d.sql(`CREATE USER NAME; CREATE SCHEMA AUTHORIZATION NAME`)
	return d
}

// runAll runs tests in parallel, each with its own database on one server.
func runAll(t *testing.T, tests map[string]func(*testing.T, database)) {
	t.Helper()
	server := servers.Postgres(t)
	var running sync.WaitGroup // t.Parallel would run only as many of these waiting tests as there are cores
	for name, test := range tests {
		running.Go(func() { t.Run(name, func(t *testing.T) { test(t, newDatabase(t, server)) }) })
	}
	running.Wait()
}

// sql runs statements as the superuser, and returns the first value of the last one. NAME stands for the user.
func (d database) sql(statements string) string {
	d.t.Helper()
	conn, err := pgx.Connect(d.t.Context(), d.admin+"&search_path="+d.name+",public")
	require.NoError(d.t, err)
	defer conn.Close(d.t.Context())
	results, err := conn.PgConn().Exec(d.t.Context(), strings.ReplaceAll(statements, "NAME", d.name)).ReadAll()
	require.NoError(d.t, err)
	if rows := results[len(results)-1].Rows; len(rows) > 0 {
		return string(rows[0][0])
	}
	return ""
}

func (d database) disconnect() {
	d.sql(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'NAME'`)
}

// beforeInsert runs PL/pgSQL for each job that is stored.
func (d database) beforeInsert(body string) (undo func()) {
	d.sql(`CREATE FUNCTION hook() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ` + body + `; RETURN NEW; END $$;
		CREATE TRIGGER hook BEFORE INSERT ON dapr_scheduler_jobs FOR EACH ROW EXECUTE FUNCTION hook()`)
	return func() { d.sql(`DROP FUNCTION hook CASCADE`) }
}

// cabled returns the same database behind a cable.
func (d database) cabled() (database, *servers.Cable) {
	u, err := url.Parse(d.address)
	require.NoError(d.t, err)
	cable := servers.NewCable(d.t, u.Host)
	d.address = strings.Replace(d.address, u.Host, cable.Address, 1)
	return d, cable
}

func fixed(address string) pgstore.Source { return func() (string, error) { return address, nil } }

// A replica is a store that campaigns.
type replica struct {
	*pgstore.Store
	t  *testing.T
	id string
	// address is the connection string, and state is "leads", "follows ID", or why it waits.
	address, state    atomic.Value
	terms, candidates atomic.Int64
	log               lockedbuffer.Buffer
	stop              func() error
}

func (d database) start() *replica { return d.startAs("one", (*pgstore.Store).Hurry) }

func (d database) startAs(installation string, tune func(*pgstore.Store)) *replica {
	r := &replica{t: d.t, id: rand.Text()}
	r.address.Store(d.address)
	r.state.Store("")
	source := func() (string, error) { return r.address.Load().(string), nil }
	r.Store = pgstore.New(source, etcdstore.Candidate{ID: r.id, Address: r.id}, etcdstore.Options{
		Log:        slog.New(slog.NewTextHandler(&r.log, nil)),
		Follow:     func(leader etcdstore.Candidate) { r.state.Store("follows " + leader.ID) },
		Wait:       func(reason error) { r.state.Store(reason.Error()) },
		Candidates: func(all []etcdstore.Candidate) { r.candidates.Store(int64(len(all))) },
	})
	tune(r.Store)
	ctx, cancel := context.WithCancel(d.t.Context())
	done := make(chan error, 1)
	go func() {
		done <- r.Campaign(ctx, installation, func(ctx context.Context) error {
			r.state.Store("leads")
			r.terms.Add(1)
			<-ctx.Done()
			r.state.Store("")
			return nil
		})
	}()
	r.stop = sync.OnceValue(func() error {
		cancel()
		return <-done
	})
	d.t.Cleanup(func() { _ = r.stop() })
	return r
}

func (r *replica) await(state string) *replica {
	r.t.Helper()
	eventually.NoError(r.t, eventually.Limit, func() error {
		if got := r.state.Load().(string); !strings.Contains(got, state) {
			return fmt.Errorf("the state is %q, and not %q\n%s", got, state, r.log.String())
		}
		return nil
	})
	return r
}

func (r *replica) awaitTerm(n int64) {
	r.t.Helper()
	eventually.True(r.t, func() bool { return r.terms.Load() >= n && r.Leads() }, "term %d has begun\n%s", n, &r.log)
}

func (r *replica) put(key string) error {
	return r.Apply(r.t.Context(), []scheduler.Change{{Key: key, Value: []byte{1}}})
}

func (r *replica) requireKeys(want ...string) {
	r.t.Helper()
	var keys []string
	require.NoError(r.t, r.Load(r.t.Context(), func(key, _ []byte) error {
		keys = append(keys, string(key))
		return nil
	}))
	require.ElementsMatch(r.t, want, keys)
}

func (r *replica) note(key string) string {
	r.t.Helper()
	value, err := r.Note(r.t.Context(), key)
	require.NoError(r.t, err)
	return value
}

// countsAsRestored reports whether sidecars would recover their workflows again.
func (r *replica) countsAsRestored() bool { return r.note("restored") != r.note("created") }
