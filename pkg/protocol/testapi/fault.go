package testapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// The local service keeps the faults, so that the calls of all sidecars count together.
const (
	// InjectPath takes a Fault.
	InjectPath = "/faults/inject"
	// ClearPath removes all faults.
	ClearPath = "/faults/clear"
	// UnusedPath responds with the UnusedFaults of the whole run.
	UnusedPath = "/faults/unused"
	// drawPath takes a question, and answers with the Fault that hits, or null.
	drawPath = "/faults/draw"
	// faultsFile has the address of the local service while there are faults. Without it, sidecars do not ask.
	faultsFile = "faults"
)

const (
	// maxFaults limits the faults that are not used up.
	maxFaults = 100
	// maxDelay limits Fault.Delay.
	maxDelay = 10 * time.Minute
)

// FaultKind says what a Fault does.
type FaultKind string

// The kinds of faults.
const (
	// Error makes a call fail before it reaches its target.
	Error FaultKind = "error"
	// Delay holds a call back, by the real clock.
	Delay FaultKind = "delay"
	// Duplicate passes an event to the app a second time.
	Duplicate FaultKind = "duplicate"
)

// Fault is a fault as users write it.
type Fault struct {
	// App alone means all that this app gets. Component alone means the calls of this component, or its events for
	// Duplicate. Both mean only those of this app.
	App       string `json:"app,omitempty"`
	Component string `json:"component,omitempty"`
	// Name narrows the fault to a method, topic, binding, job, reminder, timer or activity.
	Name string    `json:"name,omitempty"`
	Kind FaultKind `json:"kind"`
	// Status is the HTTP status of an app's Error. 0 means 500.
	Status int `json:"status,omitempty"`
	// Delay is a duration such as "2s".
	Delay string `json:"delay,omitempty"`
	// Count is how often the fault hits. 0 means no limit, which needs a Rate.
	Count int `json:"count,omitempty"`
	// Rate is the probability that it hits a call, up to 1. 0 means each call. Seed chooses the calls.
	Rate float64 `json:"rate,omitempty"`
	Seed uint64  `json:"seed,omitempty"`
}

// Validate returns an error that says what to change, or nil. It does not know which apps and components exist.
func (f *Fault) Validate() error {
	delay, err := schedule.ParseDuration(f.Delay)
	switch {
	case f.App == "" && f.Component == "":
		return errors.New("it has no target: name an app, a component, or both")
	case !slices.Contains([]FaultKind{Error, Delay, Duplicate}, f.Kind):
		return fmt.Errorf("the kind %.50q is not known: use error, delay or duplicate", f.Kind)
	case f.Kind == Delay && (err != nil || delay <= 0 || delay > maxDelay):
		return fmt.Errorf("the delay %.50q is not a duration above 0 and up to %s, such as 2s", f.Delay, maxDelay)
	case f.Kind != Delay && f.Delay != "":
		return fmt.Errorf("the kind %s has no delay: remove it, or use the kind delay", f.Kind)
	case f.Status != 0 && (f.Kind != Error || f.Component != ""):
		return errors.New("only the error of an app has a status: remove it")
	case f.Status != 0 && (f.Status < 400 || f.Status > 599):
		return fmt.Errorf("the status %d is not that of an error: use one from 400 to 599", f.Status)
	}
	return f.validateFrequency()
}

func (f *Fault) validateFrequency() error {
	switch inRange := f.Rate >= 0 && f.Rate <= 1; { // false for NaN
	case f.Count < 0:
		return fmt.Errorf("the count %d is negative: give the number of calls", f.Count)
	case !inRange:
		return fmt.Errorf("the rate %v is not a probability: give one above 0 and up to 1, such as 0.25", f.Rate)
	case f.Count == 0 && f.Rate == 0:
		return errors.New("it would never hit: give a count for the next calls, or a rate above 0")
	case f.Seed != 0 && f.Rate == 0:
		return errors.New("a seed needs a rate: give one, or remove the seed")
	}
	return nil
}

// Site is where a fault can hit.
type Site struct {
	// App is the app that is called, or that uses Component. Empty means the app of this sidecar.
	App string
	// Component is empty for a call of the app.
	Component string
	// Name is what Fault.Name is compared with. It may be empty.
	Name string
}

// question asks for a Duplicate, or for one of the other kinds.
type question struct {
	Site
	Duplicate bool
}

func (f *Fault) matches(q question) bool {
	return (f.Kind == Duplicate) == q.Duplicate &&
		(f.App == "" || f.App == q.App) &&
		(f.Component == q.Component || f.Component == "" && q.Duplicate) &&
		(f.Name == "" || strings.TrimPrefix(f.Name, "/") == strings.TrimPrefix(q.Name, "/"))
}

// faults are those that are not used up, the oldest first.
type faults struct {
	mode *Mode

	mu  sync.Mutex
	all []*activeFault
	// removed are those that a reset or a clear has removed before their first hit.
	removed UnusedFaults
}

type activeFault struct {
	Fault
	random *rand.Rand
	hits   int
}

// KeepFaults adds the routes for faults. The local service calls it before Serve, and passes the result to HandleReset.
func (m *Mode) KeepFaults() Drainer {
	fs := &faults{mode: m}
	fs.removeAll() // an earlier service may have left its address
	Handle(m, InjectPath, func(_ context.Context, f Fault) (struct{}, error) { return struct{}{}, fs.add(f) })
	Handle(m, drawPath, func(_ context.Context, q question) (*Fault, error) { return fs.draw(q), nil })
	Handle(m, UnusedPath, func(context.Context, struct{}) (UnusedFaults, error) { return fs.unused(), nil })
	Handle(m, ClearPath, func(context.Context, struct{}) (struct{}, error) {
		fs.removeAll()
		return struct{}{}, nil
	})
	return fs
}

// Drain implements Drainer.
func (fs *faults) Drain(context.Context) (int, error) {
	fs.removeAll()
	return 0, nil
}

func (fs *faults) removeAll() {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.removed = fs.removed.with(fs.all)
	fs.keep(nil)
}

func (fs *faults) unused() UnusedFaults {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.removed.with(fs.all)
}

// UnusedFaults are faults that have never hit a call.
type UnusedFaults struct {
	// Faults has the first 100, and Count counts them all.
	Faults []Fault `json:"faults"`
	Count  int     `json:"count"`
}

// with returns a copy that also has the unused ones of some faults.
func (u UnusedFaults) with(all []*activeFault) UnusedFaults {
	u.Faults = append([]Fault{}, u.Faults...)
	for _, f := range all {
		if f.hits > 0 {
			continue
		}
		if u.Count++; len(u.Faults) < maxFaults {
			u.Faults = append(u.Faults, f.Fault)
		}
	}
	return u
}

func (m *Mode) faultsFile() string { return filepath.Join(m.world.dir, faultsFile) }

func (fs *faults) add(f Fault) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	switch len(fs.all) {
	case maxFaults:
		return fmt.Errorf("there are %d faults, which is the limit: clear them first", maxFaults)
	case 0:
		if err := os.WriteFile(fs.mode.faultsFile(), []byte(fs.mode.self.Address), 0o600); err != nil {
			return err
		}
	}
	fs.all = append(fs.all, &activeFault{Fault: f, random: rand.New(rand.NewPCG(f.Seed, 0))})
	return nil
}

// keep replaces the faults. The caller holds mu.
func (fs *faults) keep(all []*activeFault) {
	if fs.all = all; len(all) == 0 {
		_ = os.Remove(fs.mode.faultsFile()) // or else sidecars ask in vain
	}
}

func (fs *faults) draw(q question) *Fault {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for i, f := range fs.all {
		if !f.matches(q) || f.Rate > 0 && f.random.Float64() >= f.Rate {
			continue
		}
		if f.hits++; f.hits == f.Count {
			fs.keep(slices.Delete(fs.all, i, i+1))
		}
		return &f.Fault
	}
	return nil
}

// draw returns the fault that hits, or nil. The faults end with the local service, so none hits if that is gone.
func (m *Mode) draw(ctx context.Context, q question) (hit *Fault) {
	address, err := os.ReadFile(m.faultsFile())
	q.App = cmp.Or(q.App, m.self.AppID)
	if err != nil || m.world.Call(ctx, Process{Address: string(address)}, drawPath, q, &hit) != nil {
		return nil
	}
	return hit
}

// InjectedType is the type of the failure of an activity that a Fault has hit.
const InjectedType = "InjectedFault"

// Injected is the error of a Fault. Its value is the HTTP status.
type Injected int

// Error implements error.
func (Injected) Error() string { return "the test has injected this error" }

// Disturb is called before each attempt of a call. It waits for a Delay, and returns an Injected or the error of ctx
// if the attempt must not be made. A reset ends the wait.
func (m *Mode) Disturb(ctx context.Context, at Site) error {
	drained := m.nextDrain()
	switch f := m.draw(ctx, question{Site: at}); {
	case f == nil:
		return ctx.Err() // which may have kept a fault from being drawn
	case f.Kind == Error:
		return Injected(cmp.Or(f.Status, http.StatusInternalServerError))
	default:
		delay, _ := schedule.ParseDuration(f.Delay) // it was validated
		select {
		case <-time.After(delay):
		case <-drained:
		case <-ctx.Done():
		}
		return ctx.Err()
	}
}

// Duplicates reports whether the app gets an event again that it has just processed. A nil Mode reports false.
func (m *Mode) Duplicates(ctx context.Context, at Site) bool {
	return m != nil && m.draw(ctx, question{Site: at, Duplicate: true}) != nil
}
