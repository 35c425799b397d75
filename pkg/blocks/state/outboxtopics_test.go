package state_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"sync"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/in-memory"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlite"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// paged responds to a query with one key, in the order of their writes.
type paged struct{ queried }

func (p paged) Query(ctx context.Context, r *contrib.QueryRequest) (*contrib.QueryResponse, error) {
	request := contrib.KeysLikeRequest{Pattern: "%", PageSize: new(uint32(1))}
	if r.Query.Page.Token != "" {
		request.ContinuationToken = &r.Query.Page.Token
	}
	page, err := p.KeysLike(ctx, &request)
	if err != nil {
		return nil, err
	}
	item, err := p.Get(ctx, &contrib.GetRequest{Key: page.Keys[0]})
	response := &contrib.QueryResponse{Results: []contrib.QueryItem{{Key: page.Keys[0], Data: item.Data}}}
	if page.ContinuationToken != nil {
		response.Token = *page.ContinuationToken
	}
	return response, err
}

func init() {
	state.Drivers.Register("state.sqlite", func(l *slog.Logger) contrib.Store { return sqlite.New(telemetry.ForDriver(l)) })
	state.Drivers.Register("state.paged", func(l *slog.Logger) contrib.Store {
		return paged{queried{library.NewInMemoryStateStore(telemetry.ForDriver(l)).(*library.InMemoryStore)}}
	})
}

// topics is a broker whose internal messages wait until the test delivers them.
type topics struct {
	loop
	only string // if it is not empty, there is no other topic
	// silent says that the broker does not respond for these other topics.
	silent bool

	mu       sync.Mutex
	waiting  map[string][][]byte
	handlers map[receiver]func(context.Context, []byte) error
}

type receiver struct {
	sidecar *sidecar
	topic   string
}

func newTopics() *topics {
	return &topics{loop: loop{published: make(chan []byte, 10)}, waiting: map[string][][]byte{}, handlers: map[receiver]func(context.Context, []byte) error{}}
}

func (b *topics) SendInternal(ctx context.Context, _, topic string, data []byte) error {
	if b.only != "" && topic != b.only {
		if b.silent {
			<-ctx.Done()
		}
		return errors.New("no such topic")
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting[topic] = append(b.waiting[topic], data)
	return nil
}

// take returns the only waiting message.
func (b *topics) take(t *testing.T) (topic string, data []byte) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	require.Len(t, b.waiting, 1)
	for name, messages := range b.waiting {
		require.Len(t, messages, 1)
		topic, data = name, messages[0]
	}
	clear(b.waiting)
	return topic, data
}

// sidecar is one of the app "app", with the store "s" in a file.
type sidecar struct {
	*topics
	block *state.Block
}

func (b *topics) sidecar(t *testing.T, file string, more map[string]string) *sidecar {
	t.Helper()
	s := &sidecar{topics: b}
	s.block = state.New(state.Options{AppID: "app", Broker: s, Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	metadata := map[string]string{"connectionString": file, "busyTimeout": "1m", "outboxPublishPubsub": "pubsub", "outboxPublishTopic": "saved"}
	maps.Copy(metadata, more)
	open(t, s.block, component.Spec{Name: "s", Type: "state.sqlite", Version: "v1", Metadata: metadata})
	var group sync.WaitGroup
	group.Go(func() { s.block.Work(t.Context()) })
	t.Cleanup(group.Wait)
	return s
}

func (s *sidecar) ReceiveInternal(_ context.Context, _, topic string, handle func(context.Context, []byte) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handlers[receiver{s, topic}] = handle
}

// deliver waits until the sidecar has subscribed to the topic, and gives it a message.
func (s *sidecar) deliver(t *testing.T, topic string, data []byte) error {
	t.Helper()
	var handle func(context.Context, []byte) error
	eventually.True(t, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		handle = s.handlers[receiver{s, topic}]
		return handle != nil
	}, "the sidecar subscribes to %s", topic)
	return handle(t.Context(), data)
}

// transact saves a value and returns the internal message.
func (s *sidecar) transact(t *testing.T, value string) (topic string, data []byte) {
	t.Helper()
	require.NoError(t, s.block.Transact(t.Context(), "s", []state.Operation{{Type: "upsert", SaveRequest: save("k", value)[0]}}, nil))
	return s.take(t)
}

func TestOutboxHasATopicForEachDatabase(t *testing.T) {
	broker, file := newTopics(), filepath.Join(t.TempDir(), "a.db")
	first, replica, other := broker.sidecar(t, file, nil), broker.sidecar(t, file, nil), broker.sidecar(t, file+"2", nil)
	topic, data := first.transact(t, `"a"`)
	otherTopic, otherData := other.transact(t, `"b"`)
	require.NotEqual(t, topic, otherTopic)
	require.NoError(t, replica.deliver(t, topic, data))
	require.Equal(t, "a", broker.event(t)["data"])
	require.NoError(t, other.deliver(t, otherTopic, otherData))
	require.Equal(t, "b", broker.event(t)["data"])
}

// The broker never accepts the database's topic, and callers give up before the sidecar does.
func TestOutboxFallsBackAfterADeadline(t *testing.T) {
	broker := newTopics()
	broker.only, broker.silent = "appsaved-outbox", true
	s := broker.sidecar(t, filepath.Join(t.TempDir(), "a.db"), nil)
	eventually.True(t, func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		return s.block.Transact(ctx, "s", []state.Operation{{Type: "upsert", SaveRequest: save("k", "1")[0]}}, nil) == nil
	}, "a transaction succeeds")
}

// A database can lose its ID, such as a Redis server that starts empty. Its sidecars must agree on one topic again.
func TestOutboxAfterItsIDIsLost(t *testing.T) {
	const key = "outbox-00000000-0000-0000-0000-000000000000"
	broker, file := newTopics(), filepath.Join(t.TempDir(), "a.db")
	s := broker.sidecar(t, file, nil)
	topic, data := s.transact(t, `1`)
	// Until the sidecar has subscribed, its background work may still be choosing an ID of its own.
	require.NoError(t, s.deliver(t, topic, data))
	broker.event(t)
	id := get(t, s.block, "s", key).Data
	require.NoError(t, s.block.Delete(t.Context(), "s", state.DeleteRequest{Key: key}))
	eventually.True(t, func() bool {
		again, _ := s.transact(t, `1`)
		return again == topic && string(get(t, s.block, "s", key).Data) == string(id)
	}, "the sidecar saves the ID again")

	require.NoError(t, s.block.Save(t.Context(), "s", save(key, `"database v1 another"`)))
	eventually.True(t, func() bool {
		topic, data = s.transact(t, `"last"`)
		return topic == "appsaved-outbox-another"
	}, "the sidecar takes the ID that another one has chosen")
	require.NoError(t, s.deliver(t, topic, data))
	require.Equal(t, "last", broker.event(t)["data"])
}

func TestOutboxWithAnotherEncryptionKey(t *testing.T) {
	broker, file := newTopics(), filepath.Join(t.TempDir(), "a.db")
	var names []string
	for _, key := range []string{"00112233445566778899aabbccddeeff", "ffeeddccbbaa99887766554433221100"} {
		s := &sidecar{topics: broker, block: state.New(state.Options{AppID: "app", Broker: broker, Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})}
		spec := spiedOn("s", map[string]string{
			"connectionString": file, "outboxPublishPubsub": "pubsub", "outboxPublishTopic": "saved", "primaryEncryptionKey": key,
		}, "primaryEncryptionKey")
		spec.Type = "state.sqlite"
		open(t, s.block, spec)
		topic, _ := s.transact(t, `1`)
		names = append(names, topic)
	}
	require.Equal(t, names[0], names[1])
}

// Settings of state.*: outboxPublishPubsub, outboxPublishTopic, outboxInternalTopic.
func TestOutboxInASharedTopic(t *testing.T) {
	for shared, metadata := range map[string]map[string]string{"named": {"outboxInternalTopic": "named"}, "appsaved-outbox": nil} {
		t.Run(shared, func(t *testing.T) {
			broker, file := newTopics(), filepath.Join(t.TempDir(), "a.db")
			if metadata == nil {
				broker.only = shared
			}
			owner, other := broker.sidecar(t, file, metadata), broker.sidecar(t, file+"2", metadata)
			topic, data := owner.transact(t, `"a"`)
			require.Equal(t, shared, topic)
			require.ErrorContains(t, other.deliver(t, topic, data), "is for another database")
			require.NoError(t, owner.deliver(t, topic, data))
			require.Equal(t, "a", broker.event(t)["data"])

			old := fmt.Sprintf(`{"id":%q,"time":%q,"store":"s","database":"gone","events":[{}]}`, anID, time.Now().Add(-2*time.Hour).Format(time.RFC3339))
			require.Equal(t, events.Foreign, events.DropReasonOf(other.deliver(t, topic, []byte(old))), "a message for a database that is gone does not come for ever")
			require.Empty(t, broker.published)
		})
	}
}

const anID = "3f2b8c1e-5d0a-4a6e-9a43-0c6a3f1f8f11"

// The message and the marker come from a sidecar that knows no IDs of databases.
func TestOutboxPublishesMessagesWithoutADatabase(t *testing.T) {
	broker := newTopics()
	s := broker.sidecar(t, filepath.Join(t.TempDir(), "a.db"), nil)
	message := []byte(`{"id":"` + anID + `","time":"2026-01-02T03:04:05Z","store":"s","pubsub":"pubsub","topic":"saved","events":[{"data":"old"}],"partitionKey":""}`)
	require.NoError(t, s.block.Save(t.Context(), "s", save("outbox-"+anID, `"saved"`)))
	require.NoError(t, s.deliver(t, "appsaved-outbox", message))
	require.Equal(t, "old", broker.event(t)["data"])
	require.NoError(t, s.deliver(t, "appsaved-outbox", message))
	require.Empty(t, broker.published, "the marker is gone")
}

func TestOutboxHidesItsKeys(t *testing.T) {
	b := state.New(state.Options{AppID: "app", Broker: newTopics(), Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	open(t, b, component.Spec{Name: "s", Type: "state.paged", Version: "v1", Metadata: map[string]string{"outboxPublishPubsub": "pubsub", "outboxPublishTopic": "saved"}})
	operation := state.Operation{Type: "upsert", SaveRequest: save("k", `"saved"`)[0]}
	require.NoError(t, b.Transact(t.Context(), "s", []state.Operation{operation}, nil))
	operation.ETag = "wrong"
	require.Error(t, b.Transact(t.Context(), "s", []state.Operation{operation}, nil))
	require.NoError(t, b.Save(t.Context(), "s", save("outbox-"+anID, `"an app has seen this event"`)))
	want := []string{"k", "outbox-" + anID}

	page, err := b.Keys(t.Context(), "s", state.KeysRequest{Limit: 100})
	require.NoError(t, err)
	require.Equal(t, want, page.Keys)

	var found []string
	pages := 0
	for token := ""; pages == 0 || token != ""; pages++ {
		response, err := b.Query(t.Context(), "s", fmt.Appendf(nil, `{"page":{"token":%q}}`, token), nil)
		require.NoError(t, err)
		for _, item := range response.Items {
			found = append(found, item.Key)
		}
		token = response.Token
	}
	require.Equal(t, want, found)
	require.Less(t, pages, 5, "the pages with the ID of the database and with two markers are skipped")
}

// onlyPubsub is a broker that takes internal messages in one component.
type onlyPubsub struct {
	*sidecar
	name string
}

func (b onlyPubsub) SendInternal(ctx context.Context, pubsub, topic string, data []byte) error {
	if pubsub != b.name {
		return errors.New("no such component")
	}
	return b.sidecar.SendInternal(ctx, pubsub, topic, data)
}

// Settings of state.*: outboxPubsub.
func TestOutboxWithAnotherBrokerForItsMessages(t *testing.T) {
	s := &sidecar{topics: newTopics()}
	s.block = state.New(state.Options{AppID: "app", Broker: onlyPubsub{s, "inner"}, Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	open(t, s.block, component.Spec{Name: "s", Type: "state.in-memory", Version: "v1", Metadata: map[string]string{
		"outboxPublishPubsub": "pubsub", "outboxPublishTopic": "saved", "outboxPubsub": "inner",
	}})
	_, message := s.transact(t, `"a"`)
	require.Contains(t, string(message), `"pubsub":"pubsub"`)
}

func TestOutboxBlamesTheBroker(t *testing.T) {
	broker := newTopics()
	broker.only = "another"
	s := broker.sidecar(t, filepath.Join(t.TempDir(), "a.db"), map[string]string{"outboxPubsub": "inner"})
	err := s.block.Transact(t.Context(), "s", []state.Operation{{Type: "upsert", SaveRequest: save("k", "1")[0]}}, nil)
	var failed *apierror.Error
	require.ErrorAs(t, err, &failed)
	require.Equal(t, "ERR_PUBLISH_OUTBOX", failed.Code)
	require.ErrorContains(t, err, "pub/sub inner, so nothing was saved")
	item, err := s.block.Get(t.Context(), "s", state.GetRequest{Key: "k"})
	require.NoError(t, err)
	require.Empty(t, item.Data)
}
