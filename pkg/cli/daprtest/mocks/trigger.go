package mocks

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// Event is an event of a mocked input binding, as users write it.
type Event struct {
	Binding string `json:"binding"`
	// App restricts the event to one app. Without it, every app that handles the binding gets it.
	App      string            `json:"app,omitempty"`
	Metadata map[string]string `json:"metadata,omitempty"`
	Payload
}

// Outcome is the answer of an app to an Event.
type Outcome struct {
	App string `json:"app"`
	Content
	// Error says why the event has failed. A real binding would not acknowledge it.
	Error string `json:"error,omitempty"`
}

// Trigger passes an event to the apps of a world, in the order of their ids, and waits for their answers. The error
// wraps testops.ErrInvalid if the binding is not mocked, or if no app handles it.
func (s *Set) Trigger(ctx context.Context, w *testapi.World, e Event) (outcomes []Outcome, err error) {
	if err := s.checkBinding(e.Binding); err != nil {
		return nil, err
	}
	event := testapi.MockEvent{Binding: e.Binding, Metadata: e.Metadata}
	if event.Data, err = e.bytes(); err != nil {
		return nil, err
	}
	sidecars, err := w.Processes()
	if err != nil {
		return nil, err
	}
	sidecars = slices.DeleteFunc(sidecars, func(p testapi.Process) bool { return p.AppID == "" || e.App != "" && e.App != p.AppID })
	if len(sidecars) == 0 {
		return nil, invalid("the app %.100q does not run in this test", e.App)
	}
	slices.SortFunc(sidecars, func(a, b testapi.Process) int { return cmp.Compare(a.AppID, b.AppID) })
	for _, p := range sidecars {
		var result *testapi.MockResult
		if err := w.Call(ctx, p, testapi.TriggerPath, event, &result); err != nil {
			return nil, fmt.Errorf("wait until the %s has taken the event and responded: %w", p, err)
		}
		if result != nil {
			outcomes = append(outcomes, Outcome{App: p.AppID, Content: contentOf(result.Data), Error: result.Error})
		}
	}
	if len(outcomes) == 0 {
		return nil, invalid("no app handles the events of the binding %s: it needs a port, and must respond to OPTIONS on the binding's route or list it in ListInputBindings; "+
			"check also the component's scopes and direction", e.Binding)
	}
	return outcomes, nil
}

func (s *Set) checkBinding(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, err := s.find(name)
	if err == nil && !m.is(Binding) {
		return invalid("the mock %s is no binding, so it has no events", name)
	}
	return err
}
