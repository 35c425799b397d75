package record_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate"
	"github.com/dapr/kit/logger"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/drivers/state/inmemory"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// test/stores/raced has the tests with several writers, with Dapr's rows and with lists, on real databases.

type events = []*protos.HistoryEvent

// driver is a store in memory that counts, takes 100 operations in a transaction, and cannot list keys.
type driver struct {
	contrib.Store
	cost
	last    *contrib.TransactionalStateRequest
	largest int // transaction, in bytes
	// cut makes a bulk read give only its first row.
	cut bool
	// beforeBulkGet may be nil.
	beforeBulkGet func(keys int)
}

type cost struct{ reads, transactions, operations int }

func (d *driver) MultiMaxSize() int { return 100 }

func (d *driver) Get(ctx context.Context, r *contrib.GetRequest) (*contrib.GetResponse, error) {
	d.reads++
	return d.Store.Get(ctx, r)
}

func (d *driver) BulkGet(ctx context.Context, r []contrib.GetRequest, o contrib.BulkGetOpts) ([]contrib.BulkGetResponse, error) {
	if d.beforeBulkGet != nil {
		d.beforeBulkGet(len(r))
	}
	if d.reads += len(r); d.cut {
		r = r[:1]
	}
	return d.Store.BulkGet(ctx, r, o)
}

func (d *driver) Multi(ctx context.Context, r *contrib.TransactionalStateRequest) error {
	d.last, d.transactions, d.operations = r, d.transactions+1, d.operations+len(r.Operations)
	size := 0
	for _, o := range r.Operations {
		if set, ok := o.(contrib.SetRequest); ok {
			size += len(set.Value.([]byte))
		}
	}
	d.largest = max(d.largest, size)
	return d.Store.(contrib.TransactionalStore).Multi(ctx, r)
}

const prefix = "shop||flow||a||"

// set changes a row of the instance "a" behind the record's back. A nil value deletes it.
func (d *driver) set(t *testing.T, key string, value []byte) {
	t.Helper()
	if value == nil {
		require.NoError(t, d.Delete(t.Context(), &contrib.DeleteRequest{Key: prefix + key}))
		return
	}
	require.NoError(t, d.Set(t.Context(), &contrib.SetRequest{Key: prefix + key, Value: value}))
}

func (d *driver) keys(t *testing.T) []string {
	t.Helper()
	found, err := d.Store.(contrib.KeysLiker).KeysLike(t.Context(), &contrib.KeysLikeRequest{Pattern: "%"})
	require.NoError(t, err)
	return found.Keys
}

func open(tb testing.TB, metadata ...string) (*record.Store, *driver) {
	tb.Helper()
	d := &driver{Store: inmemory.New(logger.NewLogger("test"))}
	spec := component.Spec{Name: "store", Type: "state.test" + strings.ToLower(rand.Text()), Version: "v1", Metadata: map[string]string{"actorStateStore": "true", "timeout": "1m"}}
	if len(metadata) > 0 {
		spec.Metadata[metadata[0]] = metadata[1]
	}
	state.Drivers.Register(spec.Type, func(*slog.Logger) contrib.Store { return d })
	b := state.New(state.Options{AppID: "shop", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("shop")})
	require.NoError(tb, b.Components().Open(tb.Context(), spec))
	tb.Cleanup(func() { require.NoError(tb, b.Components().Close(context.WithoutCancel(tb.Context()), "store")) })
	return record.New(b, "flow", record.Options{KeepRaw: true}), d
}

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func started() *protos.HistoryEvent {
	return &protos.HistoryEvent{Timestamp: timestamppb.New(noon), EventType: &protos.HistoryEvent_ExecutionStarted{ExecutionStarted: &protos.ExecutionStartedEvent{Name: "order"}}}
}

func ended() *protos.HistoryEvent {
	return &protos.HistoryEvent{Timestamp: timestamppb.New(noon.Add(time.Hour)), EventType: &protos.HistoryEvent_ExecutionCompleted{
		ExecutionCompleted: &protos.ExecutionCompletedEvent{WorkflowStatus: protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED},
	}}
}

func tasks(n int, input string) (all events) {
	for i := range n {
		all = append(all, &protos.HistoryEvent{EventId: int32(i), EventType: &protos.HistoryEvent_TaskScheduled{
			TaskScheduled: &protos.TaskScheduledEvent{Input: wrapperspb.String(input)},
		}})
	}
	return all
}

func create(t *testing.T, records *record.Store, c record.Change) *record.Instance {
	t.Helper()
	in := record.Blank("a")
	require.NoError(t, records.Commit(t.Context(), in, c))
	return in
}

func TestCostDoesNotGrowWithTheHistory(t *testing.T) {
	records, d := open(t)
	in := create(t, records, record.Change{History: events{started()}})
	for range 2 {
		d.cost = cost{}
		require.NoError(t, records.Commit(t.Context(), in, record.Change{History: tasks(3, ""), CustomStatus: wrapperspb.String("")}))
		assert.Equal(t, cost{reads: 1, transactions: 1, operations: 4}, d.cost, "the read is that of the ETag")
		d.cost = cost{}
		_, err := records.Get(t.Context(), "a")
		require.NoError(t, err)
		assert.Equal(t, cost{reads: 3}, d.cost)
		require.NoError(t, records.Commit(t.Context(), in, record.Change{History: tasks(1000, "")}))
	}
}

func TestFanOutOnAStoreWithSmallTransactions(t *testing.T) {
	const width = 10_000
	records, d := open(t)
	in := create(t, records, record.Change{History: events{started()}, Inbox: tasks(300, "")})
	require.NoError(t, records.Commit(t.Context(), in, record.Change{History: tasks(width, ""), DropInbox: 150}))
	loaded, err := records.Load(t.Context(), "a")
	require.NoError(t, err)
	require.Len(t, loaded.History, 1+width)
	assert.Equal(t, in.RawHistory, loaded.RawHistory)
	assert.EqualValues(t, 150, loaded.Inbox[0].GetEventId())
	assert.Len(t, d.keys(t), 1+width+150+2)

	require.NoError(t, records.Commit(t.Context(), in, record.Change{Reset: true, History: tasks(200, "next"), DropInbox: 150}))
	loaded, err = records.Load(t.Context(), "a")
	require.NoError(t, err)
	assert.EqualValues(t, 2, loaded.Generation)
	assert.Equal(t, in.RawHistory, loaded.RawHistory)
	assert.Len(t, d.keys(t), 200+2)

	require.NoError(t, records.Purge(t.Context(), in))
	assert.Empty(t, d.keys(t))
	assert.False(t, in.Exists())
}

func TestPastReplacesTheHistoryWithinItsGeneration(t *testing.T) {
	for _, n := range []int{3, 250} { // The second needs several transactions.
		records, d := open(t)
		in := create(t, records, record.Change{History: slices.Concat(events{started()}, tasks(n, "x"), events{ended()}), Expires: time.Now(), Signatures: [][]byte{{1}, {2}}})
		past := slices.Concat(in.History[:2], in.History[3:n+1])
		rows := len(d.keys(t))
		require.NoError(t, records.Commit(t.Context(), in, record.Change{Past: past, History: tasks(1, "y"), Signatures: [][]byte{{3}}}))
		assert.Len(t, d.keys(t), rows-2)

		loaded, err := records.Load(t.Context(), in.ID)
		require.NoError(t, err)
		assert.True(t, slices.EqualFunc(append(past, in.History[n]), loaded.History, func(a, b *protos.HistoryEvent) bool { return proto.Equal(a, b) }))
		assert.Equal(t, [][]byte{{3}}, loaded.Signatures)
		assert.EqualValues(t, 1, loaded.Generation)
		assert.Equal(t, protos.OrchestrationStatus_ORCHESTRATION_STATUS_RUNNING, in.Summary().Status)
		assert.Zero(t, loaded.Summary().Expires)
	}
}

func TestLargeRowsAreSpreadOverTransactions(t *testing.T) {
	records, d := open(t)
	create(t, records, record.Change{History: tasks(5, strings.Repeat("x", 400<<10))})
	assert.Less(t, d.largest, 1<<20)
	in, err := records.Load(t.Context(), "a")
	require.NoError(t, err)
	assert.Len(t, in.History, 5)
}

func TestSummaryFollowsTheHistory(t *testing.T) {
	records, _ := open(t)
	in := create(t, records, record.Change{Inbox: events{started()}, CustomStatus: wrapperspb.String("new")})
	check := func() record.Summary {
		got, err := records.Get(t.Context(), "a")
		require.NoError(t, err)
		assert.Equal(t, runtimestate.RuntimeStatus(runtimestate.NewWorkflowRuntimeState("a", nil, in.History)), got.Status)
		assert.Equal(t, in.Summary().Status, got.Status)
		assert.Equal(t, []any{"order", "order", noon, "new"}, []any{got.Name, got.Start.GetExecutionStarted().GetName(), got.Created, got.CustomStatus.GetValue()})
		return got
	}
	assert.Equal(t, noon, check().Updated)
	stall := &protos.HistoryEvent{EventType: &protos.HistoryEvent_ExecutionStalled{ExecutionStalled: &protos.ExecutionStalledEvent{}}}
	for i, e := range (events{
		stall, started(), {EventType: &protos.HistoryEvent_ExecutionSuspended{ExecutionSuspended: &protos.ExecutionSuspendedEvent{}}}, stall, tasks(1, "")[0],
		{EventType: &protos.HistoryEvent_ExecutionResumed{ExecutionResumed: &protos.ExecutionResumedEvent{}}}, ended(),
	}) {
		c := record.Change{History: events{e}}
		if i == 1 {
			c.DropInbox = 1
		}
		require.NoError(t, records.Commit(t.Context(), in, c))
		assert.Equal(t, e == stall, check().Stall.GetExecutionStalled() != nil)
	}
	last := check()
	assert.Equal(t, noon.Add(time.Hour), last.Updated)
	assert.True(t, proto.Equal(ended(), last.End))
	_, err := records.Get(t.Context(), "b")
	require.ErrorIs(t, err, record.ErrNotFound)
}

func TestDamagedInstancesCanBeFailedResetAndPurged(t *testing.T) {
	garbage := []byte{0xff}
	for key, value := range map[string][]byte{
		"history-000000": nil, "history-000002": garbage, "inbox-000000": nil, "signature-000000": nil, "sigcert-000000": nil, "ext-sigcert-000000": nil,
		"customStatus": garbage, "propagated-history": garbage, "metadata": garbage,
	} {
		for _, remedy := range []string{"fail", "reset", "purge"} {
			t.Run(key+" "+remedy, func(t *testing.T) {
				records, d := open(t)
				row := [][]byte{[]byte("row")}
				create(t, records, record.Change{
					History: append(events{started()}, tasks(3, "")...), Inbox: tasks(2, ""), Signatures: row, Certificates: row, ExternalCertificates: row,
					Propagated: &protos.PropagatedHistory{Scope: 1},
				})
				d.set(t, key, value)
				in, err := records.Load(t.Context(), "a")
				var damage *record.DamagedError
				require.ErrorAs(t, err, &damage)
				assert.Equal(t, key, damage.Key)
				assert.Equal(t, value == nil, strings.Contains(err.Error(), "is missing"))

				switch remedy {
				case "fail":
					require.NoError(t, records.Commit(t.Context(), in, record.Change{History: events{ended()}, DropInbox: len(in.Inbox)}))
					got, err := records.Get(t.Context(), "a")
					require.NoError(t, err)
					assert.Equal(t, "order ORCHESTRATION_STATUS_FAILED", fmt.Sprint(got.Name, " ", got.Status))
					assert.Equal(t, key == "history-000000", got.Damage != nil)
				case "reset":
					require.NoError(t, records.Commit(t.Context(), in, record.Change{Reset: true, History: events{started()}, DropInbox: len(in.Inbox)}))
					in, err = records.Load(t.Context(), "a")
					require.NoError(t, err)
					assert.Len(t, d.keys(t), 3)
				}
				require.NoError(t, records.Purge(t.Context(), in))
				assert.Empty(t, d.keys(t))
			})
		}
	}
}

func TestIncompleteAnswerIsNoDamage(t *testing.T) {
	records, d := open(t)
	create(t, records, record.Change{History: tasks(3, "")})
	d.cut = true
	in, err := records.Load(t.Context(), "a")
	require.NoError(t, err)
	assert.Len(t, in.History, 3)
}

func TestNewerFormatIsLeftAlone(t *testing.T) {
	records, d := open(t)
	d.set(t, "metadata", protowire.AppendBytes(protowire.AppendTag([]byte{2 << 3, 1}, 1000, protowire.BytesType), []byte{1 << 3, 2}))
	in, err := records.Load(t.Context(), "a")
	require.ErrorContains(t, err, "a newer sidecar has written it: upgrade this one")
	assert.Nil(t, in)
}

func TestRowsOutliveTheTimeToLiveOfTheStore(t *testing.T) {
	records, d := open(t, "ttlInSeconds", "60")
	create(t, records, record.Change{History: events{started()}})
	require.Len(t, d.last.Operations, 3)
	for _, o := range d.last.Operations {
		assert.Equal(t, map[string]string{"ttlInSeconds": "-1", "partitionKey": "shop||flow||a"}, o.GetMetadata())
	}
}

func TestRefusals(t *testing.T) {
	records, _ := open(t)
	in := create(t, records, record.Change{History: events{started()}})
	require.ErrorIs(t, records.Commit(t.Context(), record.Blank("a"), record.Change{History: events{started()}}), record.ErrConflict)
	for _, c := range []record.Change{
		{DropInbox: 1}, {History: tasks(2, ""), RawHistory: [][]byte{{1}}}, {History: events{{}}}, {History: tasks(1, "\xff")},
		{Signatures: make([][]byte, record.MaxRows+1)},
	} {
		require.ErrorIs(t, records.Commit(t.Context(), in, c), record.ErrInvalid)
	}
	_, err := records.List(t.Context(), record.Query{Token: "x"})
	require.ErrorIs(t, err, record.ErrInvalid)
	_, err = records.List(t.Context(), record.Query{})
	require.ErrorContains(t, err, "state store store cannot list its keys")
	_, _, err = records.IDs(t.Context(), 0, "")
	require.ErrorContains(t, err, "state store store cannot list its keys")
}
