package appstate

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/test/helpers/pipes"
)

func sampleRows() []stateapi.Row {
	return []stateapi.Row{
		{Key: "cart", Value: []byte{0, 0xff, '\n'}, Expires: time.Unix(4102444800, 0)},
		{Actor: "Cart||1", Key: "items", Value: []byte(`["hat"]`), JSON: true},
	}
}

// fakeSite has a sidecar whose responses a test chooses. It uses no sockets, so that it works in virtual time.
type fakeSite struct {
	t *testing.T
	// responses has a JSON value or an http.HandlerFunc for the end of a path, such as "stores/main/check".
	responses map[string]any
	counts    stateapi.RowCounts
	server    http.Server

	mu      sync.Mutex
	writers []Writer
	calls   []string
	bodies  map[string][]byte
}

func newFakeSite(t *testing.T) *fakeSite {
	t.Helper()
	s := &fakeSite{t: t, bodies: make(map[string][]byte), counts: stateapi.RowCounts{Values: 1, ActorRows: 1}}
	s.responses = map[string]any{
		"stores": []stateapi.Store{{Name: "main", Type: "state.sqlite", Actors: true, Lists: true}},
		"entries/read": stateapi.EntriesPage{Entries: []stateapi.Entry{
			{Key: schedulerapi.Key{Name: "report"}, Job: &schedulerv1.Job{Schedule: new("@daily")}, Count: 3},
		}},
		"stores/main/rows": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			stream := stateapi.StreamWriter{To: w}
			for _, row := range sampleRows() {
				assert.NoError(t, stream.Add(&row))
			}
			assert.NoError(t, stream.End(s.counts, nil))
		}),
	}
	return s
}

func (s *fakeSite) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	_, name, _ := strings.Cut(r.URL.Path, "/transfer/")
	if strings.Contains(name, "/") {
		s.mu.Lock()
		s.calls = append(s.calls, name)
		s.bodies[name] = body
		s.mu.Unlock()
	}
	if handler, ok := s.responses[name].(http.HandlerFunc); ok {
		handler(w, r)
		return
	}
	json.NewEncoder(w).Encode(s.responses[name])
}

func (s *fakeSite) called() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.calls)
}

func (s *fakeSite) addWriter() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writers = []Writer{{Name: "the app shop", Stop: "dapr stop shop"}}
}

func (s *fakeSite) Writers(context.Context, []string) ([]Writer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.writers, nil
}

func (s *fakeSite) Start(context.Context) (sidecarapi.Client, error) {
	listener := pipes.Listen()
	s.server.Handler = s
	go s.server.Serve(listener)
	return sidecarapi.Through(listener.Dial), nil
}

func (s *fakeSite) Close(context.Context) error { return s.server.Close() }

func (s *fakeSite) options() Options {
	return Options{AppID: "shop", Namespace: "default", Progress: new(Progress), Warn: s.t.Logf}
}

func hang(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
