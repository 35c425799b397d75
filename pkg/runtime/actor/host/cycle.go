package host

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/actor/turntrace"
)

// The app gets the name of each turn. If it passes that on to a call which it makes, its sidecar sends the chain
// of turns that wait for this call along with it. A call that meets one of these turns in its mailbox would wait
// for ever.

// TurnHeader has the name of a turn. An app that copies it to a call says that the turn waits for this call.
const TurnHeader = "Dapr-Actor-Turn"

const (
	// cycleGracePeriod is how long a call waits if only its trace shows a cycle.
	cycleGracePeriod = 2 * time.Second

	// chainHeader has a chain between sidecars.
	chainHeader = "Dapr-Actor-Chain"
	// maxChain is the number of turns that a chain keeps, and so the length of the longest cycle that is found.
	maxChain = 64

	// traced begins a link that is known from a trace.
	traced = "~"

	traceState = "Tracestate"
)

// chain lists the turns that have led to a call, the oldest first. A link is the name of a turn, a space, and its
// escaped actor if that is known.
type chain []string

// certain reports whether each turn waits for the next one.
func (c chain) certain() bool {
	return !slices.ContainsFunc(c, func(link string) bool { return strings.HasPrefix(link, traced) })
}

// setChain sets the chain header of a call, in place of the header in which the app names the calling turn.
func (h *Host) setChain(header http.Header) {
	delete(header, chainHeader)
	name, mark := get(header, TurnHeader), ""
	delete(header, TurnHeader)
	if name == "" {
		name, mark = turntrace.Name(header[traceState]), traced
	}
	if name == "" || len(name) > maxTurnName {
		return
	}
	h.mu.Lock()
	t := h.turns[name]
	h.mu.Unlock()
	if t == nil { // it has ended, or it has called this app by service invocation
		header[chainHeader] = []string{mark + name}
		return
	}
	before := t.chain[max(len(t.chain)+1-maxChain, 0):]
	header[chainHeader] = append(slices.Clip(before), mark+name+" "+url.PathEscape(t.in.actor().String()))
}

// announce writes the name of a turn into the header for the app.
func announce(header http.Header, name string) {
	delete(header, chainHeader)
	header[TurnHeader] = []string{name}
	if get(header, "Traceparent") != "" {
		header[traceState] = []string{turntrace.With(strings.Join(header[traceState], ","), name)}
	}
}

// cycle returns an error if a turn that has led to t runs in t's mailbox.
func (h *Host) cycle(t *turn) error {
	for i, link := range t.chain {
		name, _, _ := strings.Cut(strings.TrimPrefix(link, traced), " ")
		if first := h.turns[name]; first == nil || first.in != t.in {
			continue
		}
		actor := t.in.actor()
		path := []string{actor.String()}
		for _, link := range t.chain[i+1:] {
			_, escaped, _ := strings.Cut(link, " ")
			if other, err := url.PathUnescape(escaped); err == nil && other != "" {
				path = append(path, other)
			}
		}
		fix := "enable reentrancy for the type " + actor.Type
		if t.in.of.settings.Reentrant {
			fix = "pass on the header " + ReentrancyHeader
		}
		return fmt.Errorf("%w: %s -> %s: %s, or call back with a reminder or a timer", ErrCycle, strings.Join(path, " -> "), actor, fix)
	}
	return nil
}
