package raced

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/controlplane/local/embeddedredis"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const workflowType = "dapr.internal.default.app.workflow"

func TestWorkflowRecords(t *testing.T) {
	t.Parallel()
	postgres := servers.Postgres(t)
	t.Run("shared commits", func(t *testing.T) { testSharedCommits(t, postgres) })
	t.Run("index on PostgreSQL", func(t *testing.T) { testIndexOnPostgreSQL(t, postgres) })
	t.Run("dropped index on PostgreSQL", func(t *testing.T) { testDroppedIndexOnPostgreSQL(t, postgres) })
	for name, s := range map[string]component.Spec{
		"memory":         spec("state.in-memory", "v1", map[string]string{}),
		"SQLite":         spec("state.sqlite", "v1", map[string]string{"connectionString": unsyncedSQLite(t), "tableName": "other"}),
		"Redis":          spec("state.redis", "v1", map[string]string{"redisHost": servers.Redis(t), "ttlInSeconds": "3600"}),
		"embedded Redis": spec("state.redis", "v1", map[string]string{"redisHost": embeddedRedis(t)}),
		"PostgreSQL v1":  spec("state.postgresql", "v1", map[string]string{"connectionString": postgres}),
		"PostgreSQL v2":  spec("state.postgresql", "v2", map[string]string{"connectionString": postgres, "tablePrefix": "v2_", "metadataTableName": "v2_meta"}),
		"etcd":           spec("state.etcd", "v2", map[string]string{"endpoints": servers.Etcd(t), "keyPrefixPath": "dapr"}),
	} {
		s.Metadata["actorStateStore"] = "true"
		b := open(t, s)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			t.Run("Dapr's rows", func(t *testing.T) { testRowsOfDapr(t, b) })
			t.Run("list", func(t *testing.T) { testListOfRecords(t, b) })
			indexed := name != "memory" && name != "etcd"
			t.Run("index against scan", func(t *testing.T) { testIndexAgainstScan(t, b, indexed) })
			if indexed && name != "embedded Redis" && name != "PostgreSQL v2" { // these have the code of others
				t.Run("cost of a page", func(t *testing.T) { testCostOfAPage(t, b) })
			}
			if indexed {
				t.Run("restored rows", func(t *testing.T) { testRestoredRows(t, b) })
				t.Run("signed expiry", func(t *testing.T) { testSignedExpiry(t, b) })
			}
			t.Run("keys", func(t *testing.T) { testListsByKey(t, b, indexed) })
			t.Run("keys beside older sidecars", func(t *testing.T) { testKeysBesideOlderSidecars(t, b, indexed) })
			t.Run("changes between pages", func(t *testing.T) { testChangesBetweenPages(t, b) })
			t.Run("copied instance", func(t *testing.T) { testCopiedInstance(t, b) })
			t.Run("racing owners", func(t *testing.T) { testRacingOwners(t, b) })
			seeds, counts := uint64(1), map[string]int{}
			if name == "memory" { // it is fast enough for the rare orders of steps
				seeds = 30
			}
			for seed := range seeds {
				t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { testRandomCommits(t, b, seed, counts) })
			}
			require.Positive(t, counts["written"])
			if name == "memory" {
				require.Positive(t, counts["refused"])
				require.Positive(t, counts["written in spite of an error"])
			}
		})
	}
}

func embeddedRedis(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server, err := embeddedredis.Start(l, filepath.Join(t.TempDir(), "journal"), telemetry.Discard(), embeddedredis.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Close()) })
	return l.Addr().String()
}

func unsyncedSQLite(tb testing.TB) string {
	tb.Helper()
	return "file:" + filepath.Join(tb.TempDir(), "state.db") + "?_pragma=synchronous(OFF)"
}

func second(n int) time.Time { return time.Date(2026, 1, 1, 0, 0, n, 0, time.UTC) }

func started(name string, at int) *protos.HistoryEvent {
	return &protos.HistoryEvent{EventId: -1, Timestamp: timestamppb.New(second(at)), EventType: &protos.HistoryEvent_ExecutionStarted{
		ExecutionStarted: &protos.ExecutionStartedEvent{Name: name},
	}}
}

func raised(name string) *protos.HistoryEvent {
	return &protos.HistoryEvent{EventId: -1, EventType: &protos.HistoryEvent_EventRaised{EventRaised: &protos.EventRaisedEvent{Name: name}}}
}

func failed() *protos.HistoryEvent {
	return &protos.HistoryEvent{EventType: &protos.HistoryEvent_ExecutionCompleted{ExecutionCompleted: &protos.ExecutionCompletedEvent{
		WorkflowStatus: protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED, FailureDetails: &protos.TaskFailureDetails{ErrorMessage: "no stock"},
	}}}
}

// writeAsDapr writes the rows that Dapr gives to the driver. With old, they are those from before 1.15.
func writeAsDapr(t *testing.T, b *state.Block, actorType, id string, old bool, history ...*protos.HistoryEvent) {
	t.Helper()
	write := func(key string, m proto.Message, json string) {
		value, err := proto.Marshal(m)
		require.NoError(t, err)
		row := state.SaveRequest{Key: key, Value: value}
		if old && json != "" {
			row.Value, row.JSON = []byte(json), true
		}
		require.NoError(t, b.TransactActorKeys(t.Context(), actorType, id, []state.Operation{{Type: "upsert", SaveRequest: row}}))
	}
	for i, e := range history {
		write(fmt.Sprintf("history-%06d", i), e, "")
	}
	write("customStatus", wrapperspb.String("packing"), `"packing"`)
	write("metadata", &protos.BackendWorkflowStateMetadata{HistoryLength: uint64(len(history)), Generation: 3},
		fmt.Sprintf(`{"InboxLength":0,"HistoryLength":%d,"Generation":3}`, len(history)))
}

func testRowsOfDapr(t *testing.T, b *state.Block) { //nolint:thelper // it is the body of a test
	const actorType = "dapr.internal.default.old.workflow"
	ctx, records := t.Context(), record.New(b, actorType, record.Options{})
	writeAsDapr(t, b, actorType, "json", true, started("order", 1), raised("a"))
	writeAsDapr(t, b, actorType, "proto", false, started("order", 2), raised("a"))
	writeAsDapr(t, b, actorType, "ended", false, started("refund", 3), raised("a"), raised("b"), raised("c"), failed())
	list := func(q record.Query) (lines []string) {
		page, err := records.List(ctx, q)
		require.NoError(t, err)
		for _, s := range page.Instances {
			lines = append(lines, fmt.Sprint(s.ID, " ", s.Name, " ", strings.TrimPrefix(s.Status.String(), "ORCHESTRATION_STATUS_"), " ", s.CustomStatus.GetValue()))
		}
		return lines
	}
	for range 2 { // the second list has the summaries in memory
		require.Equal(t, []string{"ended refund FAILED packing", "proto order RUNNING packing", "json order RUNNING packing"}, list(record.Query{Details: true}))
	}
	for _, id := range []string{"json", "proto"} {
		in, err := records.Load(ctx, id)
		require.NoError(t, err)
		require.Equal(t, "3 history[ a] inbox[] signatures[] packing ", viewOf(in).String())
		require.True(t, in.Summary().FromDapr)
		require.NoError(t, records.Commit(ctx, in, record.Change{Inbox: []*protos.HistoryEvent{raised("b")}}))
		require.False(t, in.Summary().FromDapr)

		item, err := b.GetActorKey(ctx, actorType, id, "metadata")
		require.NoError(t, err)
		var asDapr protos.BackendWorkflowStateMetadata
		require.NoError(t, proto.Unmarshal(item.Data, &asDapr))
		require.Equal(t, []uint64{2, 1, 3}, []uint64{asDapr.GetHistoryLength(), asDapr.GetInboxLength(), asDapr.GetGeneration()})
	}
	require.Equal(t, []string{"proto order RUNNING ", "json order RUNNING "}, list(record.Query{Name: "order"}))
}

func testListOfRecords(t *testing.T, b *state.Block) { //nolint:thelper // it is the body of a test
	const actorType = "dapr.internal.default.a_b.workflow"
	ctx, records := t.Context(), record.New(b, actorType, record.Options{})
	create := func(records *record.Store, id string, history ...*protos.HistoryEvent) {
		require.NoError(t, records.Commit(ctx, record.Blank(id), record.Change{History: history}))
	}
	create(record.New(b, "dapr.internal.default.aXb.workflow", record.Options{}), "of another app", started("order", 0))
	var all []string
	for i, id := range []string{"plain", "a_b%", `[*\?`, "größe", "a||metadata", "a b", "a:0001"} {
		history := []*protos.HistoryEvent{started("order", i)}
		if i%3 == 0 {
			history = append(history, failed())
		}
		create(records, id, history...)
		all = slices.Insert(all, 0, id)
	}
	list := func(q record.Query) (ids []string) {
		for q.Limit = 2; ; {
			page, err := records.List(ctx, q)
			require.NoError(t, err)
			for _, s := range page.Instances {
				ids = append(ids, s.ID)
			}
			if q.Token = page.Token; q.Token == "" {
				require.Len(t, ids, page.Total)
				return ids
			}
			require.Len(t, page.Instances, 2)
		}
	}
	require.Equal(t, all, list(record.Query{}))
	require.Equal(t, []string{"a:0001", "größe", "plain"}, list(record.Query{Statuses: []protos.OrchestrationStatus{protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED}}))
	require.Equal(t, all[3:5], list(record.Query{Name: "order", CreatedAfter: second(1), CreatedBefore: second(4)}))
	require.Empty(t, list(record.Query{Name: "Order"}))

	seen := map[string]bool{}
	for token := ""; ; {
		ids, next, err := records.IDs(ctx, 3, token)
		require.NoError(t, err)
		for _, id := range ids {
			seen[id] = true
		}
		if token = next; token == "" {
			break
		}
	}
	require.ElementsMatch(t, all, slices.Collect(maps.Keys(seen)))

	for id, row := range map[string]string{"newer": "\x10\x01\xc2\x3e\x02\x08\x02", "damaged": "\xff"} {
		require.NoError(t, b.TransactActorKeys(ctx, actorType, id, []state.Operation{{Type: "upsert", SaveRequest: state.SaveRequest{Key: "metadata", Value: []byte(row)}}}))
	}
	page, err := records.List(ctx, record.Query{Details: true, Reindex: true})
	require.NoError(t, err)
	require.Len(t, page.Instances, len(all)+2)
	require.ErrorContains(t, page.Instances[len(all)].Damage, "instance damaged is damaged")
	require.ErrorContains(t, page.Instances[len(all)+1].Damage, "a newer sidecar has written it")
}

func testRacingOwners(t *testing.T, b *state.Block) { //nolint:thelper // it is the body of a test
	ctx, records := t.Context(), record.New(b, workflowType, record.Options{})
	var (
		owners  sync.WaitGroup
		written atomic.Int64
	)
	for range 3 {
		owners.Go(func() {
			for range 5 {
				in, err := records.Load(ctx, "raced")
				if !errors.Is(err, record.ErrNotFound) && !assert.NoError(t, err) {
					return
				}
				for range 2 {
					if err = records.Commit(ctx, in, record.Change{History: []*protos.HistoryEvent{raised(fmt.Sprint(len(in.History)))}}); err != nil {
						assert.ErrorIs(t, err, record.ErrConflict)
						break
					}
					written.Add(1)
				}
			}
		})
	}
	owners.Wait()
	in, err := records.Load(ctx, "raced")
	require.NoError(t, err)
	require.Len(t, in.History, int(written.Load()))
	for i, e := range in.History {
		require.Equal(t, fmt.Sprint(i), e.GetEventRaised().GetName())
	}
}

// view is the model of an instance.
type view struct {
	generation                 uint64
	history, inbox, signatures []string
	custom, propagated         string
}

func (v view) tables() string {
	return fmt.Sprintf("%d history%v inbox%v signatures%v", v.generation, v.history, v.inbox, v.signatures)
}

func (v view) String() string { return v.tables() + " " + v.custom + " " + v.propagated }

func viewOf(in *record.Instance) view {
	return view{}.after(record.Change{
		Generation: in.Generation, History: in.History, Inbox: in.Inbox, Signatures: in.Signatures, CustomStatus: in.CustomStatus, Propagated: in.Propagated,
	})
}

func (v view) after(c record.Change) view {
	next := view{generation: v.generation, inbox: slices.Clone(v.inbox[c.DropInbox:])}
	if c.Reset || v.generation == 0 {
		next.generation++
	} else {
		next.history, next.signatures, next.custom, next.propagated = slices.Clone(v.history), slices.Clone(v.signatures), v.custom, v.propagated
	}
	for _, e := range c.History {
		next.history = append(next.history, e.GetEventRaised().GetName())
	}
	for _, e := range c.Inbox {
		next.inbox = append(next.inbox, e.GetEventRaised().GetName())
	}
	for _, row := range c.Signatures {
		next.signatures = append(next.signatures, string(row))
	}
	if c.CustomStatus != nil {
		next.custom = c.CustomStatus.GetValue()
	}
	if c.Propagated != nil {
		next.propagated = c.Propagated.GetChunks()[0].GetAppId()
	}
	if c.Generation > 0 {
		next.generation = c.Generation
	}
	if len(next.history)+len(next.inbox) == 0 {
		return view{}
	}
	return next
}

// trial has owners that take turns at random, on a store that allows few operations and fails in all ways.
type trial struct {
	t      *testing.T
	block  *state.Block
	random *rand.Rand
	id     string
	counts map[string]int

	current view
	past    []string        // the tables after each change
	rows    map[string]bool // the keys in the store
	late    []func() error  // transactions that are still on their way
	depth   int             // of steps within steps
	names   int
}

const trialOperations = 5

// attempt is the store for one commit or purge.
type attempt struct {
	*state.Block
	trial            *trial
	before, after    view
	calm             bool // nothing fails
	crashed, applied bool
}

var errInjected = errors.New("the connection is lost")

func (a *attempt) ActorStore() (state.ActorStore, error) {
	store, err := a.Block.ActorStore()
	store.MaxOperations = trialOperations
	return store, err
}

func (a *attempt) GetActorKey(ctx context.Context, actorType, id, key string) (state.Item, error) {
	if a.crashed {
		return state.Item{}, errInjected
	}
	return a.Block.GetActorKey(ctx, actorType, id, key)
}

func (a *attempt) GetActorKeys(ctx context.Context, actorType, id string, keys []string) ([]state.Item, error) {
	if !a.calm && a.trial.random.IntN(8) == 0 {
		a.trial.step(new(*record.Instance))
	}
	return a.Block.GetActorKeys(ctx, actorType, id, keys)
}

func (a *attempt) TransactActorKeys(ctx context.Context, _, _ string, operations []state.Operation) error {
	require.LessOrEqual(a.trial.t, len(operations), trialOperations)
	write := func() error { return a.execute(ctx, operations) }
	switch fault := a.trial.random.IntN(40); {
	case a.crashed:
	case a.calm || fault > 5:
		return write()
	case fault == 0:
		a.crashed = true
	case fault == 1:
		a.crashed, _ = true, write()
	case fault == 2:
		_ = write()
	case fault == 3: // a declared retry
		_ = write()
		return write()
	case fault == 4:
		a.trial.late = append(a.trial.late, write)
	case fault == 5: // the owner is paused, and another one takes over
		a.trial.step(new(*record.Instance))
		return write()
	}
	return errInjected
}

// execute makes a transaction, and checks that a reader then finds the instance before or after the whole change.
func (a *attempt) execute(ctx context.Context, operations []state.Operation) error {
	r := a.trial
	if err := a.Block.TransactActorKeys(ctx, workflowType, r.id, operations); err != nil {
		return err
	}
	once := map[string]bool{}
	for _, o := range operations {
		key, _, _ := strings.Cut(o.Key, "{")
		require.False(r.t, once[key], "DynamoDB refuses two operations on %s", key)
		if once[key] = true; o.Type == "upsert" {
			r.rows[key] = true
			continue
		}
		require.True(r.t, r.rows[key], "Cosmos DB refuses to delete the missing row %s", key)
		delete(r.rows, key)
	}
	in, err := record.New(r.block, workflowType, record.Options{}).Load(ctx, r.id)
	if !errors.Is(err, record.ErrNotFound) {
		require.NoError(r.t, err)
	}
	if got := viewOf(in); got.String() != r.current.String() {
		require.False(r.t, a.applied, "the change has taken effect twice")
		require.Equal(r.t, r.current.String(), a.before.String(), "a former owner has written")
		require.Equal(r.t, a.after.String(), got.String())
		r.current, r.past, a.applied = got, append(r.past, got.tables()), true
	}
	return nil
}

func (r *trial) name() string {
	r.names++
	return fmt.Sprint(r.names)
}

func (r *trial) change(in *record.Instance) record.Change {
	some := func() int { return []int{0, 0, 1, 2, 3, 9}[r.random.IntN(6)] }
	c := record.Change{Reset: r.random.IntN(4) == 0, DropInbox: r.random.IntN(len(in.Inbox) + 1)}
	for range some() {
		c.History = append(c.History, raised(r.name()))
	}
	for range some() {
		c.Inbox = append(c.Inbox, raised(r.name()))
	}
	if len(c.History) == 0 && (c.Reset || len(in.History) == 0) {
		c.Inbox = append(c.Inbox, raised(r.name()))
	}
	for range some() / 2 {
		c.Signatures = append(c.Signatures, []byte(r.name()))
	}
	if r.random.IntN(3) == 0 {
		c.CustomStatus = wrapperspb.String([]string{"", r.name()}[r.random.IntN(2)])
	}
	if r.random.IntN(4) == 0 {
		c.Propagated = &protos.PropagatedHistory{Chunks: []*protos.PropagatedHistoryChunk{{AppId: r.name()}}}
	}
	return c
}

// step lets an owner commit or purge. It loads the instance first if the owner has none.
func (r *trial) step(owned **record.Instance) {
	r.depth++
	defer func() { r.depth-- }()
	a := &attempt{Block: r.block, trial: r, calm: r.depth > 2}
	ctx, records := r.t.Context(), record.New(a, workflowType, record.Options{})
	if *owned == nil {
		first := len(r.past) - 1
		in, err := records.Load(ctx, r.id)
		if !errors.Is(err, record.ErrNotFound) {
			require.NoError(r.t, err)
		}
		require.Contains(r.t, r.past[first:], viewOf(in).tables())
		*owned = in
	}
	in := *owned
	a.before = viewOf(in)
	var err error
	if r.random.IntN(8) == 0 {
		err = records.Purge(ctx, in)
	} else {
		c := r.change(in)
		a.after = a.before.after(c)
		if err = records.Commit(ctx, in, c); err != nil {
			require.Equal(r.t, a.before.String(), viewOf(in).String())
		}
	}
	switch {
	case err == nil:
		require.True(r.t, a.applied || a.before.String() == a.after.String(), "the change is lost")
		require.Equal(r.t, a.after.String(), viewOf(in).String())
		r.counts["written"]++
	case errors.Is(err, record.ErrConflict):
		r.counts["refused"]++
	case a.applied:
		r.counts["written in spite of an error"]++
	}
	if err != nil && r.random.IntN(4) > 0 { // it must be safe not to load again, too
		*owned = nil
	}
}

func testRandomCommits(t *testing.T, b *state.Block, seed uint64, counts map[string]int) { //nolint:thelper // it is the body of a test
	r := &trial{t: t, block: b, random: rand.New(rand.NewPCG(seed, 29)), id: fmt.Sprint("random-", seed), counts: counts, rows: map[string]bool{}}
	r.past = []string{view{}.tables()}
	var owners [2]*record.Instance
	for range 30 {
		r.step(&owners[r.random.IntN(5)/4])
		if len(r.late) > 0 && r.random.IntN(2) == 0 {
			_ = r.late[0]()
			r.late = r.late[1:]
		}
	}

	a := &attempt{Block: b, trial: r, calm: true, before: r.current}
	records := record.New(a, workflowType, record.Options{})
	in, _ := records.Load(t.Context(), r.id)
	last := record.Change{History: []*protos.HistoryEvent{raised("last")}}
	a.after = a.before.after(last)
	require.NoError(t, records.Commit(t.Context(), in, last))
	want := []string{"metadata", "customStatus"}
	for prefix, rows := range map[string][]string{"history": a.after.history, "inbox": a.after.inbox, "signature": a.after.signatures} {
		for i := range rows {
			want = append(want, fmt.Sprintf("%s-%06d", prefix, i))
		}
	}
	if a.after.propagated != "" {
		want = append(want, "propagated-history")
	}
	require.ElementsMatch(t, want, slices.Collect(maps.Keys(r.rows)), "the keys are Dapr's again")

	*a = attempt{Block: b, trial: r, calm: true, before: r.current}
	require.NoError(t, records.Purge(t.Context(), in))
	require.Empty(t, r.rows)
}
