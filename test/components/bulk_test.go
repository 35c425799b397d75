package components

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"cloud.google.com/go/pubsub/pstest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// publisher is an open broker without an app.
type publisher struct{ *pubsub.Block }

func openPublisher(t *testing.T, typ string, s settings) publisher {
	t.Helper()
	b := pubsub.New(pubsub.Options{AppID: "shop", Rules: patient(t), Log: newLog(t), Metrics: telemetry.NewMetrics("shop")})
	open(t, b.Components(), typ, s)
	return publisher{b}
}

// publish sends the entries to the topic "unread", and returns the error of each failed one by its ID.
func (p publisher) publish(t *testing.T, entries []pubsub.Entry) (failed settings) {
	t.Helper()
	failures, err := p.BulkPublish(t.Context(), name, "unread", entries)
	require.NoError(t, err)
	failed = make(settings)
	for _, f := range failures {
		failed[f.ID] = f.Err.Error()
	}
	return failed
}

// rawEntries returns entries whose data are their IDs, 000 and so on.
func rawEntries(n int) (entries []pubsub.Entry, ids []string) {
	for i := range n {
		id := fmt.Sprintf("%03d", i)
		ids = append(ids, id)
		entries = append(entries, pubsub.Entry{ID: id, Event: envelope.Event{Data: []byte(id), Metadata: settings{"rawPayload": "true"}}})
	}
	return entries, ids
}

// mockSNS refuses the message 013, and has no result for 014.
type mockSNS struct {
	// overlapped is closed when two batches are open at once. If it is not nil, all batches wait for that.
	overlapped chan struct{}

	mu                       sync.Mutex
	requests, open, mostOpen int
	messages, groups         []string
}

func (m *mockSNS) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch action := r.FormValue("Action"); action {
	case "PublishBatch":
		m.publishBatch(w, r)
	case "CreateTopic", "GetCallerIdentity":
		fmt.Fprintf(w, "<%sResponse><%[1]sResult><Account>123456789012</Account><TopicArn>arn:topic</TopicArn></%[1]sResult></%[1]sResponse>", action)
	default:
		w.WriteHeader(http.StatusBadRequest)
	}
}

func (m *mockSNS) publishBatch(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	m.requests++
	m.open++
	if m.overlapped != nil && m.open == 2 && m.mostOpen < 2 {
		close(m.overlapped)
	}
	m.mostOpen = max(m.mostOpen, m.open)
	m.mu.Unlock()
	if m.overlapped != nil {
		select {
		case <-m.overlapped:
		case <-r.Context().Done():
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.open--
	var successful, failed strings.Builder
	size := 0
	for i := 1; i <= 10; i++ {
		member := func(field string) string {
			return r.FormValue(fmt.Sprintf("PublishBatchRequestEntries.member.%d.%s", i, field))
		}
		message := member("Message")
		size += len(message)
		switch message {
		case "", "014":
		case "013":
			fmt.Fprintf(&failed, "<member><Id>%s</Id><Code>Throttled</Code><Message>too fast</Message></member>", member("Id"))
		default:
			m.messages = append(m.messages, message[:3])
			m.groups = append(m.groups, member("MessageGroupId"))
			fmt.Fprintf(&successful, "<member><Id>%s</Id></member>", member("Id"))
		}
	}
	if size > 256<<10 || r.FormValue("TopicArn") != "arn:topic" {
		w.WriteHeader(http.StatusBadRequest)
	}
	fmt.Fprintf(w, "<PublishBatchResponse><PublishBatchResult><Successful>%s</Successful><Failed>%s</Failed></PublishBatchResult></PublishBatchResponse>", &successful, &failed)
}

func TestSNSPublishesBatches(t *testing.T) {
	t.Parallel()
	publish := func(m *mockSNS, s settings) (accepted []string) {
		entries, ids := rawEntries(203)
		for i := range 4 { // three fit into a request
			entries[i].Data = append(entries[i].Data, strings.Repeat("x", 80<<10)...)
		}
		failed := openPublisher(t, "pubsub.aws.snssqs", aws(serve(t, m)).settings(s)).publish(t, entries)
		require.Len(t, failed, 2)
		assert.Contains(t, failed["013"], "Throttled: too fast")
		assert.Contains(t, failed["014"], "no result")
		m.mu.Lock()
		defer m.mu.Unlock()
		assert.Equal(t, 21, m.requests)
		return slices.Delete(ids, 13, 15)
	}

	standard := &mockSNS{overlapped: make(chan struct{})}
	accepted := publish(standard, nil)
	assert.ElementsMatch(t, accepted, standard.messages)
	assert.Equal(t, []string{""}, slices.Compact(standard.groups))
	assert.LessOrEqual(t, standard.mostOpen, 10)

	fifo := new(mockSNS)
	accepted = publish(fifo, settings{"fifo": "true", "fifoMessageGroupID": "group"})
	assert.Equal(t, accepted, fifo.messages)
	assert.Equal(t, []string{"group"}, slices.Compact(fifo.groups))
	assert.Equal(t, 1, fifo.mostOpen)
}

// requestCounter is a pstest.Reactor.
type requestCounter struct{ atomic.Int32 }

func (c *requestCounter) React(any) (handled bool, response any, err error) {
	c.Add(1)
	return false, nil, nil
}

func TestGCPPubSubPublishesBatches(t *testing.T) {
	var requests requestCounter
	server := startPubSub(t, pstest.ServerReactorOption{FuncName: "Publish", Reactor: &requests})
	p := openPublisher(t, "pubsub.gcp.pubsub", settings{"projectID": "shop", "endpoint": server.Addr, "enableMessageOrdering": "true", "orderingKey": "even"})
	entries, _ := rawEntries(500)
	want := make(map[string][]string)
	for i, e := range entries {
		key := "even"
		if i%2 == 1 {
			key = "odd"
			e.Metadata["orderingKey"] = key
		}
		want[key] = append(want[key], e.ID)
	}
	require.Empty(t, p.publish(t, entries))
	got := make(map[string][]string)
	for _, m := range server.Messages() {
		got[m.OrderingKey] = append(got[m.OrderingKey], string(m.Data))
	}
	assert.Equal(t, want, got)
	assert.LessOrEqual(t, requests.Load(), int32(50))
}

func TestPulsarPipelinesABulkPublish(t *testing.T) {
	t.Parallel()
	sent := make(chan string, 1000)
	cable := servePulsar(t, func(payload []byte) { sent <- string(payload[len(payload)-3:]) })
	p := openPublisher(t, "pubsub.pulsar", settings{"host": cable.Address, "batchingMaxPublishDelay": "1h"})
	entries, ids := rawEntries(500)
	for i, e := range entries {
		e.Metadata["partitionKey"] = strconv.Itoa(i % 7)
	}
	entries[13].Metadata["deliverAfter"] = "soon"
	var failed settings
	assert.LessOrEqual(t, cable.RoundTrips(func() { failed = p.publish(t, entries) }), 100)
	require.Len(t, failed, 1)
	assert.Contains(t, failed["013"], "soon")
	for _, id := range slices.Delete(ids, 13, 14) {
		require.Equal(t, id, next(t, sent), "each event is a message of its own")
	}
}

func TestServiceBusRefusesOnlyTheInvalidEntryOfABatch(t *testing.T) {
	t.Parallel()
	entries, _ := rawEntries(5)
	entries[2].Metadata["ScheduledEnqueueTimeUtc"] = "tomorrow"
	failed := openPublisher(t, "pubsub.azure.servicebus.topics", serviceBus(t)).publish(t, entries)
	require.Len(t, failed, 1)
	assert.Contains(t, failed["002"], "ScheduledEnqueueTimeUtc")
}
