package raced

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const (
	statusRunning = protos.OrchestrationStatus_ORCHESTRATION_STATUS_RUNNING
	statusPending = protos.OrchestrationStatus_ORCHESTRATION_STATUS_PENDING
	statusFailed  = protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED
)

// withoutIndex returns records that know nothing of the index, as those of an older sidecar. Their lists scan.
func withoutIndex(b *state.Block, actorType string) *record.Store {
	return record.New(struct{ record.Backend }{b}, actorType, record.Options{})
}

// countedScans is a store that counts its scans too.
type countedScans struct {
	countedReads
	scans atomic.Int32
}

func (c *countedScans) ScanActors(ctx context.Context, actorType, key string, visit func(string, []byte)) error {
	c.scans.Add(1)
	return c.Block.ScanActors(ctx, actorType, key, visit)
}

// allPages describes each page of a list.
func allPages(t *testing.T, records *record.Store, q record.Query) (pages []string) {
	t.Helper()
	for {
		page, err := records.List(t.Context(), q)
		require.NoError(t, err)
		token, err := base64.RawURLEncoding.DecodeString(page.Token)
		require.NoError(t, err)
		position, _, _ := strings.Cut(string(token), "\x01") // The number of a scan follows.
		pages = append(pages, fmt.Sprint(page.Instances, page.Total, page.Counts, position))
		if q.Token, q.Reindex = page.Token, false; q.Token == "" {
			return pages
		}
	}
}

func anyInstance(string) bool { return true }

// due describes the instances that work, and those that expire.
func due(t *testing.T, records *record.Store) (found []string) {
	t.Helper()
	require.NoError(t, records.Agenda().Walk(t.Context(), record.ListWorking, anyInstance, func(in record.Summary) bool {
		found = append(found, in.ID)
		return true
	}))
	require.NoError(t, records.Expiring(t.Context(), func(id string, expires time.Time) bool {
		found = append(found, id+" "+expires.Format(time.RFC3339Nano))
		return true
	}))
	return found
}

// testIndexAgainstScan lets this release, an older one and Dapr write at random. After each write, the index must give
// what a scan gives.
func testIndexAgainstScan(t *testing.T, b *state.Block, indexed bool) { //nolint:thelper // it is the body of a test
	const actorType = "dapr.internal.default.random.workflow"
	ctx, random, store := t.Context(), rand.New(rand.NewPCG(50, 3)), &countedScans{countedReads: countedReads{Block: b}}
	records, older := record.New(store, actorType, record.Options{}), withoutIndex(b, actorType)
	description, err := b.ActorStore()
	require.NoError(t, err)
	hasTriggers := description.Index == nil

	names := []string{"order", "Order", strings.Repeat("long ", 1000)}
	// The times are on both sides of the ends of the buckets in which SQL counts.
	moment := func() time.Time {
		return time.Unix(0, 24<<56+int64(random.IntN(3)-1)<<(32+8*random.IntN(4))+int64(random.IntN(3)-1))
	}
	start := func() []*protos.HistoryEvent {
		e := started(names[random.IntN(len(names))], 0)
		e.Timestamp = timestamppb.New(moment())
		return []*protos.HistoryEvent{e}
	}
	writeAsDapr(t, b, actorType, "before Dapr 1.15", true, start()...)
	require.NoError(t, older.Commit(ctx, record.Blank("before"), record.Change{History: start()}))

	for step := range 60 {
		id := []string{"a", "B", "b", "größe", "a:b c", "a||metadata", "%", "z", "before"}[random.IntN(9)]
		writer, c, reindex := older, record.Change{}, false
		if random.IntN(3) > 0 {
			writer, c.Working = records, random.IntN(2) == 0
			c.Expires = []time.Time{{}, moment()}[random.IntN(2)]
		}
		in, err := writer.Load(ctx, id)
		if !errors.Is(err, record.ErrNotFound) {
			require.NoError(t, err)
		}
		switch status := in.Summary().Status; {
		case !in.Exists() && random.IntN(5) == 0:
			writeAsDapr(t, b, actorType, id, false, start()...)
			reindex = !hasTriggers
		case !in.Exists():
			c.Inbox = start()
			err = writer.Commit(ctx, in, c)
		case random.IntN(6) == 0:
			err = writer.Purge(ctx, in)
		case status == statusPending:
			c.History, c.DropInbox = in.Inbox, 1
			err = writer.Commit(ctx, in, c)
		case status == statusRunning:
			c.History = []*protos.HistoryEvent{raised("a"), failed()}[:1+random.IntN(2)]
			err = writer.Commit(ctx, in, c)
		default:
			c.Reset, c.History = true, start()
			reindex = !hasTriggers && writer == older // the sample has only unfinished instances
			err = writer.Commit(ctx, in, c)
		}
		if !errors.Is(err, record.ErrNotFound) {
			require.NoError(t, err)
		}

		q := record.Query{Limit: 3 + random.IntN(5), Reindex: reindex, Name: []string{"", "", names[random.IntN(len(names))]}[random.IntN(3)]}
		q.Statuses = [][]protos.OrchestrationStatus{nil, nil, {statusRunning}, {statusFailed, statusPending, statusFailed}}[random.IntN(4)]
		q.CreatedAfter = []time.Time{{}, moment(), time.Date(1000, 1, 1, 0, 0, 0, 0, time.UTC)}[random.IntN(3)]
		q.CreatedBefore = []time.Time{{}, moment(), time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)}[random.IntN(3)]
		got := allPages(t, records, q)
		q.Reindex = false
		require.Equal(t, allPages(t, older, q), got, "step %d", step)
		if step%4 == 0 {
			require.Equal(t, due(t, older), due(t, records), "step %d", step)
		}
	}
	require.Equal(t, indexed, records.Indexed())
	require.Equal(t, indexed, store.scans.Load() == 0)
}

// testCostOfAPage has more instances from an older sidecar than one batch of repairs, and commits during the repairs.
func testCostOfAPage(t *testing.T, b *state.Block) { //nolint:thelper // it is the body of a test
	const actorType, n, writers = "dapr.internal.default.many.workflow", 520, 8
	ctx, store := t.Context(), &countedScans{countedReads: countedReads{Block: b}}
	records, older := record.New(store, actorType, record.Options{}), withoutIndex(b, actorType)
	instances := make([]*record.Instance, n)
	commitAll := func(step int, commit func(i int) error) {
		var commits sync.WaitGroup
		for first := range writers {
			commits.Go(func() {
				for i := first * step; i < n; i += writers * step {
					assert.NoError(t, commit(i))
				}
			})
		}
		commits.Wait()
	}
	commitAll(1, func(i int) error {
		instances[i] = record.Blank(fmt.Sprint(i))
		return older.Commit(ctx, instances[i], record.Change{Inbox: []*protos.HistoryEvent{started("order", i)}})
	})

	keeping, stop := context.WithCancel(ctx)
	var keeper sync.WaitGroup
	keeper.Go(func() { records.KeepIndex(keeping, telemetry.Discard()) })
	commitAll(10, func(i int) error {
		return records.Commit(ctx, instances[i], record.Change{History: append(instances[i].Inbox[:1:1], failed()), DropInbox: 1, Expires: second(n - i)})
	})
	page, err := records.List(ctx, record.Query{Limit: 1})
	stop()
	keeper.Wait()
	require.NoError(t, err)
	require.Equal(t, map[protos.OrchestrationStatus]int{statusPending: n - n/10, statusFailed: n / 10}, page.Counts)

	_, err = records.List(ctx, record.Query{Limit: 1}) // it finishes what KeepIndex has left
	require.NoError(t, err)
	store.reads.Store(0)
	store.scans.Store(0)
	page, err = records.List(ctx, record.Query{Limit: 5, Name: "order", CreatedAfter: second(99), CreatedBefore: second(400)})
	require.NoError(t, err)
	require.Equal(t, map[protos.OrchestrationStatus]int{statusPending: 270, statusFailed: 30}, page.Counts)
	require.Equal(t, "399", page.Instances[0].ID)
	require.NoError(t, records.Expiring(ctx, func(id string, _ time.Time) bool {
		require.Equal(t, "510", id)
		return false
	}))
	require.Less(t, store.reads.Load(), int32(50))
	require.Len(t, due(t, records), n/10)
	require.Zero(t, store.scans.Load())
}

// testIndexOnPostgreSQL covers what users do to the table, and a user that does not own it.
func testIndexOnPostgreSQL(t *testing.T, url string) { //nolint:thelper // it is the body of a test
	ctx := t.Context()
	db, err := pgx.Connect(ctx, url)
	require.NoError(t, err)
	defer db.Close(ctx)
	execute := func(sql string) {
		_, err := db.Exec(ctx, sql)
		require.NoError(t, err)
	}
	const table = `own."it's a name with so many letters that the index needs another"`
	openAs := func(user string) *record.Store {
		return record.New(open(t, spec("state.postgresql", "v1", map[string]string{
			"connectionString": url + "&user=" + user, "actorStateStore": "true", "tableName": table, "metadataTableName": "own.notes",
		})), workflowType, record.Options{})
	}
	create := func(records *record.Store, id string) {
		require.NoError(t, records.Commit(ctx, record.Blank(id), record.Change{History: []*protos.HistoryEvent{started("order", 1)}}))
	}
	total := func(records *record.Store) int {
		page, err := records.List(ctx, record.Query{Limit: 1})
		require.NoError(t, err)
		return page.Total
	}
	execute("CREATE SCHEMA own; CREATE ROLE writer LOGIN; GRANT USAGE ON SCHEMA own TO writer")
	owner := openAs("postgres")
	execute("GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA own TO writer")

	writer := openAs("writer")
	create(writer, "a")
	require.False(t, writer.Indexed(), "it may not create the index")
	require.Equal(t, 1, total(writer))

	require.True(t, owner.Indexed())
	require.Equal(t, 1, total(owner))
	writer = openAs("writer")
	create(writer, "b")
	require.False(t, writer.Indexed(), "it may not use the index")
	require.Equal(t, []int{2, 2}, []int{total(writer), total(owner)})

	execute("GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA own TO writer")
	writer = openAs("writer")
	create(writer, "c")
	require.True(t, writer.Indexed())
	require.Equal(t, 3, total(writer))

	execute("TRUNCATE " + table)
	require.Zero(t, total(owner))
	create(owner, "d")
	create(owner, "e")
	execute("DROP TABLE " + table)
	require.Zero(t, total(openAs("postgres")), "a new table gets a new index")

	execute("DROP SCHEMA own CASCADE; CREATE ROLE lasting LOGIN; CREATE SCHEMA own AUTHORIZATION lasting")
	lasting := openAs("lasting")
	execute("CREATE ROLE guest LOGIN; GRANT ALL ON SCHEMA own TO guest; GRANT ALL ON ALL TABLES IN SCHEMA own TO guest; CREATE ROLE expiring LOGIN IN ROLE lasting")
	require.False(t, openAs("guest").Indexed(), "no write may depend on the rights of a guest")
	require.True(t, openAs("expiring").Indexed())
	execute("REVOKE ALL ON ALL TABLES IN SCHEMA own FROM expiring; DROP ROLE expiring")
	create(lasting, "f")
	require.Equal(t, 1, total(lasting))
}
