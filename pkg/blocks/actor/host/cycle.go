package host

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// The app gets the name of each turn. If it passes that on to a call which it makes, its sidecar sends the chain
// of turns that wait for this call along with it. A call that meets one of these turns in its mailbox would wait
// for ever.

// TurnHeader has the name of a turn. An app that copies it to a call says that the turn waits for this call.
const TurnHeader = "Dapr-Actor-Turn"

const (
	// cycleGracePeriod is how long a call waits if only its trace shows a cycle. An app also forwards the trace from a
	// background task for which the turn does not wait, so that turn may still end.
	cycleGracePeriod = time.Minute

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
		name, mark = tracing.TurnName(header[traceState]), traced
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
		header[traceState] = []string{tracing.WithTurn(strings.Join(header[traceState], ","), name)}
	}
}

// cycle is a chain that has begun in the mailbox in which its call waits.
type cycle struct {
	// path names the actors, such as "Cart/1 -> Stock/7 -> Cart/1".
	path    string
	fix     string
	certain bool
}

func (c *cycle) err() error {
	if c.certain {
		return fmt.Errorf("%w: %s: %s", ErrCycle, c.path, c.fix)
	}
	return fmt.Errorf("%w: %s: %s; if the call is from a background task instead, let the turn end within %s", ErrCycle, c.path, c.fix, cycleGracePeriod)
}

// suspicion describes a cycle that is not certain.
func (c *cycle) suspicion() string {
	return "the actors may call each other in a cycle: " + c.path + ": unless a background task has made the call, " + c.fix
}

// cycle returns nil unless a turn that has led to t runs in t's mailbox. The caller holds mu.
func (h *Host) cycle(t *turn) *cycle {
	between := "" // the actors of the later links
	for i, link := range slices.Backward(t.chain) {
		name, escaped, _ := strings.Cut(strings.TrimPrefix(link, traced), " ")
		caller := h.turns[name]
		if _, isOwn := h.turnNumber(name); isOwn && caller == nil {
			return nil // that turn has ended without the response, so the turns before it do not wait either
		}
		if caller != nil && caller.in == t.in {
			actor := t.in.actor().String()
			return &cycle{path: actor + " -> " + between + actor, fix: t.in.of.cycleFix(), certain: t.chain[i:].certain()}
		}
		if other, err := url.PathUnescape(escaped); err == nil && other != "" {
			between = other + " -> " + between
		}
	}
	return nil
}

func (t *actorType) cycleFix() string {
	const alternative = ", or call back with a reminder or a timer"
	if t.settings.Reentrant {
		return "pass on the header " + ReentrancyHeader + alternative
	}
	return "enable reentrancy for the type " + t.name + alternative
}

// suspect returns the oldest call in a mailbox that may be part of a cycle, and that cycle. Both are nil if there is
// none. The caller holds mu.
func (h *Host) suspect(m *mailbox) (*turn, *cycle) {
	for _, t := range m.waiting {
		if c := h.cycle(t); c != nil {
			return t, c
		}
	}
	return nil, nil
}

// withSuspicion adds a suspected cycle to the error of a running turn, because a timeout ends many cycles before
// cycleGracePeriod does.
func (h *Host) withSuspicion(t *turn, err error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, c := h.suspect(t.in); c != nil {
		return fmt.Errorf("%w; %s", err, c.suspicion())
	}
	return err
}
