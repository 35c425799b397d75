// Package opener opens, replaces and closes components and HTTP endpoints until the open ones match the declared ones.
package opener

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/sidecar/health"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// closeTimeout limits the closing of a removed resource.
	closeTimeout = 5 * time.Second
	firstRetry   = 250 * time.Millisecond
	lastRetry    = 5 * time.Second
)

// Resource is a resource that the sidecar opens: a component or an HTTP
// endpoint.
type Resource struct {
	// Target is its name in health checks, such as "component orders".
	Target string
	// Label is its name in logs, such as "orders (state.redis/v1)".
	Label string
	// Content is the resource's specification. If it changes, the resource is
	// opened again.
	Content any
	// Owner holds the open component. It is nil for an HTTP endpoint.
	Owner component.Owner
	Spec  component.Spec // its name, type and version; empty for an HTTP endpoint
	// SecretStore is the target of the secret store that must be opened first,
	// or empty.
	SecretStore string
	// Optional is spec.ignoreErrors: the sidecar can be ready without the
	// resource.
	Optional bool
	// order is the place of an open resource in the order of opening.
	order int
	// isAdded says that the first list did not have the resource.
	isAdded bool

	// Open opens the resource, or replaces its old version. It must return when the context ends.
	Open func(context.Context) error
	// WaitStale is called after each successful Open, by the same goroutine. It blocks until the resource must be
	// opened again, and then returns true. It must return when the context ends. It may be nil.
	WaitStale func(context.Context) bool
	// NotOpen receives the reason why the resource is not open.
	NotOpen func(reason error)
	// Close closes the resource.
	Close func(context.Context) error
}

// Opener opens the declared resources, tries again if that fails, and follows
// changes of the list. One goroutine compares the lists, and one more per
// resource opens it. Set the exported fields before Run.
type Opener struct {
	// Strict makes Run fail if a resource cannot be opened at the start.
	Strict bool
	// Patience is how long a strict start retries a resource before Run fails.
	Patience time.Duration
	// StayReady keeps a resource that is added after the start from making the sidecar unready. In a cluster, all replicas
	// get it at the same time, so one that cannot connect would take the whole app out of service.
	StayReady bool
	// ReportOutdated, if set, receives which resources are in use in an old
	// version, each with the reason, whenever that changes.
	ReportOutdated func(string)
	// ReportComponents, if set, receives all components whenever they have changed, but not
	// before each was tried once. Run calls it, once for changes that come close together.
	ReportComponents func([]instances.Component)

	log     *slog.Logger
	ready   *health.Readiness
	metrics *componentMetrics

	changed chan struct{}         // has a value if ReportComponents may be due
	listed  []instances.Component // the last value for ReportComponents; only Run uses it

	mu       sync.Mutex
	count    int                            // how often a resource was opened
	opened   map[string]Resource            // by target, as are the other maps
	broken   map[string]instances.Component // not open
	outdated map[string]string              // why the newest version cannot be opened while an old one is in use
	ignored  []instances.Component          // never opened, because of mistakes in their files
}

// New returns an opener that records in ready which resources are not open.
func New(ready *health.Readiness, metrics prometheus.Registerer, log *slog.Logger) *Opener {
	return &Opener{
		log: log, ready: ready, metrics: newComponentMetrics(metrics), changed: make(chan struct{}, 1),
		opened: make(map[string]Resource), broken: make(map[string]instances.Component), outdated: make(map[string]string),
	}
}

// opening is a declared resource and the goroutine that opens it.
type opening struct {
	Resource
	cancel context.CancelFunc
	tried  chan struct{} // closed after the first attempt
	done   chan struct{} // closed when the goroutine has ended
	// giveUp ends Run with an error. It is nil unless the start is strict, and no version of the resource has been open.
	// The goroutine owns it.
	giveUp func(error)
}

func (o *opening) stop() {
	o.cancel()
	<-o.done
}

// Run opens the first list, then follows the lists from updates until the
// context ends. It opens new resources, replaces changed ones and closes
// removed ones. It calls firstTried when every resource of the first list was
// tried once.
func (o *Opener) Run(ctx context.Context, first []Resource, updates <-chan []Resource, firstTried func()) error {
	ctx, cancel := context.WithCancel(ctx)
	all := make(map[string]*opening)
	defer func() {
		cancel()
		for _, other := range all {
			other.stop() // so that Close finds everything that is open
		}
	}()

	failed := make(chan error, 1)
	var giveUp func(error)
	if o.Strict {
		giveUp = func(err error) {
			select {
			case failed <- err:
			default: // another one was first
			}
			cancel() // A change that waits for other resources must not delay the end.
		}
	}
	started := o.change(ctx, all, first, giveUp)
	tried := make(chan struct{})
	go func() {
		defer close(tried)
		for _, s := range started {
			select {
			case <-s.tried:
			case <-ctx.Done():
				return
			}
		}
	}()
	var changed <-chan struct{} // nil until all were tried
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-tried:
			if ctx.Err() == nil {
				o.log.Info("All outstanding components processed")
				firstTried()
			}
			tried, changed = nil, o.changed
		case <-changed:
			o.reportComponents()
		case list := <-updates:
			// A component that is added after the start must not end the sidecar.
			o.change(ctx, all, markAdded(list, first), nil)
		}
	}
	select {
	case err := <-failed:
		return err
	default:
		return nil
	}
}

// markAdded returns a copy of a list, in which the resources that the first list lacked are marked.
func markAdded(list, first []Resource) []Resource {
	list = slices.Clone(list)
	for i, d := range list {
		list[i].isAdded = !slices.ContainsFunc(first, func(other Resource) bool { return other.Target == d.Target })
	}
	return list
}

// change opens, replaces and closes resources until all matches the list. It
// returns the resources that it has started to open. giveUp is for the new ones, and may be nil.
func (o *Opener) change(ctx context.Context, all map[string]*opening, list []Resource, giveUp func(error)) []*opening {
	wanted := make(map[string]*opening, len(list))
	for _, d := range list {
		wanted[d.Target] = &opening{Resource: d, tried: make(chan struct{}), done: make(chan struct{}), giveUp: giveUp}
	}
	for target, old := range all {
		d, ok := wanted[target]
		if ok && reflect.DeepEqual(old.Content, d.Content) {
			delete(wanted, target)
			continue
		}
		old.stop()
		delete(all, target)
		if ok && !old.Optional { // The start still waits for a resource that changes before it has opened.
			d.giveUp = old.giveUp
		}
		if !ok || d.Owner != old.Owner {
			o.remove(ctx, old.Resource)
		}
	}
	var started []*opening
	for _, d := range list {
		s := wanted[d.Target]
		if s == nil {
			continue
		}
		delete(wanted, d.Target)
		all[d.Target] = s
		started = append(started, s)
		o.notReady(d, errors.New(instances.Starting))
	}
	for _, s := range started { // all contains every secret store now
		openCtx, cancel := context.WithCancel(ctx)
		s.cancel = cancel
		go o.keepOpen(openCtx, s, secretStoreOf(s, all))
	}
	return started
}

// secretStoreOf returns the secret store for which a resource waits, or nil. Stores that need each other's secrets wait for
// none, because each would wait for ever. They fail instead.
func secretStoreOf(s *opening, all map[string]*opening) *opening {
	store := all[s.SecretStore]
	for next, steps := store, 0; next != nil && steps < len(all); next, steps = all[next.SecretStore], steps+1 {
		if next == s {
			return nil
		}
	}
	return store
}

// keepOpen opens one resource after the first attempt to open its secret store, and again whenever
// it is stale. It retries until that works or the context ends.
func (o *Opener) keepOpen(ctx context.Context, s, store *opening) {
	defer close(s.done)
	firstTry := sync.OnceFunc(func() { close(s.tried) })
	defer firstTry()
	if store != nil {
		select {
		case <-store.tried:
		case <-ctx.Done():
			return
		}
	}
	pauses := backoff.Doubling{First: firstRetry, Longest: lastRetry, Jitter: true}
	patientUntil := time.Now().Add(o.Patience)
	for {
		err := s.Open(ctx)
		if err != nil && ctx.Err() == nil && s.Owner != nil {
			o.metrics.countFailure(s.Spec.Type, s.Spec.Name, reasonNotOpen)
		}
		isRequired := s.giveUp != nil && !s.Optional
		switch {
		case err == nil:
			s.giveUp = nil // This version works, so the failure of a later one must not end the sidecar.
			o.loaded(s.Resource)
			firstTry()
			if s.WaitStale == nil || !s.WaitStale(ctx) {
				return
			}
			pauses.Reset()
			continue
		case ctx.Err() != nil:
			return
		case isRequired && time.Now().Before(patientUntil):
			o.notReady(s.Resource, err)
			backoff.Sleep(ctx, pauses.Next())
			continue
		case isRequired:
			s.giveUp(fmt.Errorf("component %s cannot be opened: %w; fix it, or set spec.ignoreErrors to start without it", s.Label, err))
			return
		case errors.As(err, new(*resource.VariableError)): // it will never be set
			o.log.Warn(fmt.Sprintf("Component %s is left out: %v", s.Label, err))
			o.notReady(s.Resource, err)
			return
		}
		pause := max(pauses.Next(), firstRetry).Round(time.Millisecond) // the log shows it
		o.failed(s.Resource, err, pause)
		firstTry()
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
}

func (o *Opener) loaded(d Resource) {
	o.mu.Lock()
	o.count++
	d.order = o.count
	o.opened[d.Target] = d
	delete(o.broken, d.Target)
	o.setOutdated(d.Target, "")
	o.markChanged()
	o.mu.Unlock()
	if d.Owner != nil {
		o.metrics.count(d.Spec.Type)
	}
	o.ready.Set(d.Target, "")
	o.log.Info("Component loaded: " + d.Label)
}

func (o *Opener) failed(d Resource, err error, pause time.Duration) {
	if o.keepOld(d.Target, err) {
		o.log.Error(fmt.Sprintf("the new version of component %s cannot be opened, so the old version stays in use: %v; trying again in %s", d.Label, err, pause))
		return
	}
	o.log.Warn(fmt.Sprintf("Component %s is not ready: %v; trying again in %s", d.Label, err, pause))
	o.notReady(d, err)
}

// notReady records why the resource is not open, for calls and health checks.
// An optional resource does not make the sidecar unready, nor does a resource
// whose old version is still in use.
func (o *Opener) notReady(d Resource, reason error) {
	if o.isOpen(d.Target) {
		return
	}
	d.NotOpen(reason)
	o.mu.Lock()
	if c := d.status(false, reason.Error()); d.Owner != nil && o.broken[d.Target] != c {
		o.broken[d.Target] = c
		o.markChanged()
	}
	o.mu.Unlock()
	isExcused := d.Optional || d.isAdded && o.StayReady
	if !isExcused {
		o.ready.Set(d.Target, reason.Error())
	}
}

// keepOld records why the new version of a resource cannot be opened. It returns
// false if no old version is in use.
func (o *Opener) keepOld(target string, reason error) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, open := o.opened[target]
	if open {
		o.setOutdated(target, reason.Error())
	}
	return open
}

func (o *Opener) isOpen(target string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, open := o.opened[target]
	return open
}

// inOrder returns the open resources in the order in which they were opened. The caller holds the lock.
func (o *Opener) inOrder() []Resource {
	return slices.SortedFunc(maps.Values(o.opened), func(a, b Resource) int { return a.order - b.order })
}

// remove closes a resource that is no longer declared.
func (o *Opener) remove(ctx context.Context, d Resource) {
	o.mu.Lock()
	delete(o.opened, d.Target)
	delete(o.broken, d.Target)
	o.setOutdated(d.Target, "")
	o.markChanged()
	o.mu.Unlock()
	o.ready.Set(d.Target, "")
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	if err := d.Close(ctx); err != nil {
		o.log.Warn(fmt.Sprintf("component %s did not close: %v", d.Label, err))
		return
	}
	o.log.Info("Component removed: " + d.Label)
}

// Close closes the open resources, the last opened first.
func (o *Opener) Close(ctx context.Context) error {
	o.mu.Lock()
	open := o.inOrder()
	clear(o.opened)
	o.mu.Unlock()
	var errs []error
	for _, d := range slices.Backward(open) {
		if err := d.Close(ctx); err != nil {
			errs = append(errs, fmt.Errorf("close component %s: %w", d.Label, err))
		}
	}
	return errors.Join(errs...)
}

// Components returns the open components in the order in which they were
// opened.
func (o *Opener) Components() []Resource {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.DeleteFunc(o.inOrder(), func(d Resource) bool { return d.Owner == nil })
}
