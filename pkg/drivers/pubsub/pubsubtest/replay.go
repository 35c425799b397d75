package pubsubtest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// droppingApp is an app for HTTP and gRPC that drops the first two events that it gets.
type droppingApp struct {
	runtimev1.UnimplementedAppCallbackServer

	mu  sync.Mutex
	got []string
}

func (p *droppingApp) take(id, topic string, data []byte) runtimev1.TopicEventResponse_TopicEventResponseStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.got = append(p.got, fmt.Sprintf("%s %s %s", id, topic, data)); len(p.got) <= 2 {
		return runtimev1.TopicEventResponse_DROP
	}
	return runtimev1.TopicEventResponse_SUCCESS
}

// OnTopicEvent implements runtimev1.AppCallbackServer.
func (p *droppingApp) OnTopicEvent(_ context.Context, e *runtimev1.TopicEventRequest) (*runtimev1.TopicEventResponse, error) {
	return &runtimev1.TopicEventResponse{Status: p.take(e.GetId(), e.GetTopic(), e.GetData())}, nil
}

// ServeHTTP implements http.Handler. A bulk request must have one event.
func (p *droppingApp) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	type event struct {
		ID, Topic, Data string
		Binary          []byte `json:"data_base64"`
	}
	var body struct {
		event
		Entries []struct {
			EntryID string
			Event   event
		}
	}
	data, _ := io.ReadAll(r.Body)
	if err := json.Unmarshal(data, &body); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	take := func(e event) string { return p.take(e.ID, e.Topic, append(e.Binary, e.Data...)).String() }
	if len(body.Entries) == 0 {
		fmt.Fprintf(w, `{"status":%q}`, take(body.event))
		return
	}
	fmt.Fprintf(w, `{"statuses":[{"entryId":%q,"status":%q}]}`, body.Entries[0].EntryID, take(body.Entries[0].Event))
}

func (p *droppingApp) serve(t *testing.T, protocol app.Protocol) app.Options {
	t.Helper()
	server := httptest.NewUnstartedServer(p)
	if protocol == app.GRPC {
		s := grpc.NewServer()
		runtimev1.RegisterAppCallbackServer(s, p)
		go func() { _ = s.Serve(server.Listener) }()
		t.Cleanup(s.Stop)
	} else {
		server.Start()
		t.Cleanup(server.Close)
	}
	return app.Options{Protocol: protocol, Port: server.Listener.Addr().(*net.TCPAddr).Port}
}

// replayKinds checks that each kind of subscription gets a dead letter as it got the event.
func replayKinds(t *testing.T, spec component.Spec) {
	for _, kind := range []string{"grpc", "bulk", "raw"} {
		topic, protocol, p := "look.k"+kind, app.HTTP, new(droppingApp)
		s, metadata := withDeadLetters(topic), map[string]string{}
		switch kind {
		case "grpc":
			protocol = app.GRPC
		case "bulk":
			s.BulkSubscribe = resource.BulkSubscribe{Enabled: true, MaxAwaitDurationMs: 10}
		case "raw":
			s.Metadata, metadata["rawPayload"] = map[string]string{"rawPayload": "true"}, "true"
		}
		a := newFixture()
		a.open(t, p.serve(t, protocol), kind, spec, "", s)
		a.receive(t)
		require.NoError(t, a.Publish(t.Context(), "pubsub", topic, envelope.Event{Data: []byte("hat"), ContentType: "text/plain", Metadata: metadata}))
		a.awaitCounts(t, 0, 1)
		done, failed := a.replay(t, topicapi.Replay{Topic: topic})
		require.Empty(t, done, kind)
		require.Len(t, failed, 1, kind)
		done, _ = a.replay(t, topicapi.Replay{Topic: topic})
		require.Equal(t, failed, done, kind)
		a.awaitCounts(t, 0, 0)

		p.mu.Lock()
		got := strings.Join(p.got, "\n") + "\n"
		p.mu.Unlock()
		require.Equal(t, strings.Repeat(done[0]+" "+topic+" hat\n", 3), got, kind)
	}
}
