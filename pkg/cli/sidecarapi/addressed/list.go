package addressed

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// maxAge is how long the response of an address is reused.
const maxAge = 2 * time.Second

// List has the addresses of a command. Goroutines may share it.
type List struct {
	given   []string
	token   string
	mu      sync.Mutex
	entries []*entry
}

type entry struct {
	address
	last Sidecar
	at   time.Time
	// asking is nil, or is closed when the running request has ended.
	asking chan struct{}
}

// New returns the list for the values of Flag, or nil if all are empty. token is the API token of the sidecars, or "".
func New(values []string, token string) (*List, error) {
	l := &List{token: token}
	for i, text := range values {
		text = strings.TrimSpace(text)
		if text == "" {
			continue
		}
		a, err := parse(text)
		if err != nil {
			return nil, fmt.Errorf("address %d: %w", i+1, err)
		}
		if !slices.ContainsFunc(l.entries, func(e *entry) bool { return e.address == a }) {
			l.given = append(l.given, text)
			l.entries = append(l.entries, &entry{address: a})
		}
	}
	if len(l.entries) == 0 {
		return nil, nil
	}
	return l, nil
}

// String returns the value of Flag that names the same sidecars.
func (l *List) String() string { return strings.Join(l.given, ",") }

// All returns a result for each address, sorted by app. An address that has failed is asked again in the background, so
// that a dead host delays only one call.
func (l *List) All(ctx context.Context) ([]Sidecar, error) {
	for _, done := range l.refresh(context.WithoutCancel(ctx)) {
		select {
		case <-done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	all := make([]Sidecar, len(l.entries))
	for i, e := range l.entries {
		all[i] = e.last
	}
	slices.SortStableFunc(all, func(a, b Sidecar) int { return cmp.Compare(a.AppID, b.AppID) })
	return all, nil
}

// refresh asks the addresses whose responses are old, and returns the requests to wait for.
func (l *List) refresh(ctx context.Context) (awaited []chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if e.asking == nil && time.Since(e.at) > maxAge {
			e.asking = make(chan struct{})
			go l.ask(ctx, e)
		}
		if e.asking != nil && e.last.Err == nil {
			awaited = append(awaited, e.asking)
		}
	}
	return awaited
}

func (l *List) ask(ctx context.Context, e *entry) {
	s := identify(ctx, e.address, l.token)
	l.mu.Lock()
	defer l.mu.Unlock()
	e.last, e.at = s, time.Now()
	close(e.asking)
	e.asking = nil
}

// Usable divides the results of All. Each failure names its address. It is an error if no sidecar can be used.
func (l *List) Usable(ctx context.Context) (usable []Sidecar, failures []string, err error) {
	all, err := l.All(ctx)
	for _, s := range all {
		if s.Err == nil {
			usable = append(usable, s)
		} else {
			failures = append(failures, s.Address+": "+s.Err.Error())
		}
	}
	if err == nil && len(usable) == 0 {
		err = fmt.Errorf("no address of --%s can be used: %s", Flag, strings.Join(failures, "; "))
	}
	return usable, failures, err
}
