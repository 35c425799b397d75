// Package opener opens, replaces and closes components and HTTP endpoints until the open ones match the declared ones.
package opener

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/instances"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/health"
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
	// outdated is why the newest version cannot be opened while this one is in
	// use, or empty.
	outdated string

	// Open opens the resource, or replaces its old version. It must return when the context ends.
	Open func(context.Context) error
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
	// ReportOutdated, if set, receives which resources are in use in an old
	// version, each with the reason, whenever that changes.
	ReportOutdated func(string)
	// ReportComponents, if set, receives all components whenever they have changed, but not
	// before each was tried once.
	ReportComponents func([]instances.Component)

	log     *slog.Logger
	ready   *health.Readiness
	metrics *componentMetrics

	mu       sync.Mutex
	opened   []Resource            // in the order in which they were opened
	broken   []Resource            // not open; outdated says why
	ignored  []instances.Component // never opened, because of mistakes in their files
	tried    bool                  // all components were tried once
	reported string                // the last value for ReportOutdated
	listed   []instances.Component // the last value for ReportComponents
}

// New returns an opener that records in ready which resources are not open.
func New(ready *health.Readiness, metrics prometheus.Registerer, log *slog.Logger) *Opener {
	return &Opener{log: log, ready: ready, metrics: newComponentMetrics(metrics)}
}

// componentMetrics counts the components that were opened.
type componentMetrics struct {
	loaded      prometheus.Counter
	initialized *prometheus.CounterVec
}

func newComponentMetrics(reg prometheus.Registerer) *componentMetrics {
	m := &componentMetrics{
		loaded:      prometheus.NewCounter(prometheus.CounterOpts{Name: "dapr_runtime_component_loaded", Help: "Components opened."}),
		initialized: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dapr_runtime_component_init_total", Help: "Components opened, by type."}, []string{"component"}),
	}
	reg.MustRegister(m.loaded, m.initialized)
	return m
}

func (m *componentMetrics) count(typ string) {
	m.loaded.Inc()
	m.initialized.WithLabelValues(typ).Inc()
}

// opening is a declared resource and the goroutine that opens it.
type opening struct {
	Resource
	cancel context.CancelFunc
	tried  chan struct{} // closed after the first attempt
	done   chan struct{} // closed when the goroutine has ended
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

	var failed chan error
	if o.Strict {
		failed = make(chan error, 1)
	}
	started := o.change(ctx, all, first, failed)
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
	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-failed:
			return err
		case <-tried:
			o.log.Info("All outstanding components processed")
			firstTried()
			tried = nil
			o.mu.Lock()
			o.tried = true
			o.report()
			o.mu.Unlock()
		case list := <-updates:
			// After the start, a component that cannot be opened must not end
			// the sidecar.
			o.change(ctx, all, list, nil)
		}
	}
}

// change opens, replaces and closes resources until all matches the list. It
// returns the resources that it has started to open.
func (o *Opener) change(ctx context.Context, all map[string]*opening, list []Resource, failed chan<- error) []*opening {
	wanted := make(map[string]Resource, len(list))
	for _, d := range list {
		wanted[d.Target] = d
	}
	for target, old := range all {
		d, ok := wanted[target]
		if ok && reflect.DeepEqual(old.Content, d.Content) {
			delete(wanted, target)
			continue
		}
		old.stop()
		delete(all, target)
		if !ok || d.Owner != old.Owner {
			o.remove(ctx, old.Resource)
		}
	}
	var started []*opening
	for _, d := range list {
		if _, ok := wanted[d.Target]; !ok {
			continue
		}
		s := &opening{Resource: d, tried: make(chan struct{}), done: make(chan struct{})}
		all[d.Target] = s
		started = append(started, s)
		o.notReady(d, errors.New("starting"))
	}
	for _, s := range started { // all contains every secret store now
		openCtx, cancel := context.WithCancel(ctx)
		s.cancel = cancel
		go o.keepTrying(openCtx, s, all[s.SecretStore], failed)
	}
	return started
}

// keepTrying opens one resource after the first attempt to open its secret
// store. It tries again until that works or the context ends.
func (o *Opener) keepTrying(ctx context.Context, s, store *opening, failed chan<- error) {
	defer close(s.done)
	firstTry := sync.OnceFunc(func() { close(s.tried) })
	defer firstTry()
	if store != nil && store != s {
		select {
		case <-store.tried:
		case <-ctx.Done():
			return
		}
	}
	pauses := backoff.Doubling{First: firstRetry, Longest: lastRetry}
	for {
		err := s.Open(ctx)
		switch {
		case err == nil:
			o.loaded(s.Resource)
			return
		case ctx.Err() != nil:
			return
		case failed != nil && !s.Optional:
			select {
			case failed <- fmt.Errorf("component %s cannot be opened: %w; fix it, or set spec.ignoreErrors to start without it", s.Label, err):
			default: // another one was first
			}
			return
		case errors.As(err, new(*resource.VariableError)): // it will never be set
			o.log.Warn(fmt.Sprintf("Component %s is left out: %v", s.Label, err))
			o.notReady(s.Resource, err)
			return
		}
		pause := pauses.Next()
		o.failed(s.Resource, err, pause)
		firstTry()
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

func (o *Opener) loaded(d Resource) {
	o.mu.Lock()
	o.opened = append(o.without(d.Target), d)
	o.broken = slices.DeleteFunc(o.broken, func(b Resource) bool { return b.Target == d.Target })
	o.report()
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
	o.broken = slices.DeleteFunc(o.broken, func(b Resource) bool { return b.Target == d.Target })
	d.outdated = reason.Error()
	o.broken = append(o.broken, d)
	o.report()
	o.mu.Unlock()
	if !d.Optional {
		o.ready.Set(d.Target, reason.Error())
	}
}

// keepOld records why the new version of a resource cannot be opened. It returns
// false if no old version is in use.
func (o *Opener) keepOld(target string, reason error) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	i := slices.IndexFunc(o.opened, func(d Resource) bool { return d.Target == target })
	if i >= 0 {
		o.opened[i].outdated = reason.Error()
		o.report()
	}
	return i >= 0
}

// report calls ReportOutdated and ReportComponents after a change. The caller holds the lock.
func (o *Opener) report() {
	if all := o.status(); o.tried && o.ReportComponents != nil && !slices.Equal(all, o.listed) {
		o.listed = all
		o.ReportComponents(all)
	}
	var outdated []string
	for _, d := range o.opened {
		if d.outdated != "" {
			outdated = append(outdated, d.Target+": "+d.outdated)
		}
	}
	if text := strings.Join(outdated, "; "); text != o.reported && o.ReportOutdated != nil {
		o.reported = text
		o.ReportOutdated(text)
	}
}

// status returns all components, sorted by name. The caller holds the lock.
func (o *Opener) status() []instances.Component {
	var all []instances.Component
	add := func(list []Resource, open bool) {
		for _, d := range list {
			if d.Owner != nil { // no HTTP endpoint
				all = append(all, instances.Component{Name: d.Spec.Name, Type: d.Spec.Type, Version: d.Spec.Version, Open: open, Problem: d.outdated})
			}
		}
	}
	add(o.opened, true)
	add(o.broken, false)
	for _, c := range o.ignored {
		if !slices.ContainsFunc(all, func(other instances.Component) bool { return other.Name == c.Name }) { // an old version
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b instances.Component) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// SetIgnored replaces the list of components that have mistakes in their files.
func (o *Opener) SetIgnored(all []instances.Component) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ignored = all
	o.report()
}

func (o *Opener) isOpen(target string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.ContainsFunc(o.opened, func(d Resource) bool { return d.Target == target })
}

// without returns the open resources except one. The caller holds the lock.
func (o *Opener) without(target string) []Resource {
	return slices.DeleteFunc(o.opened, func(d Resource) bool { return d.Target == target })
}

// remove closes a resource that is no longer declared.
func (o *Opener) remove(ctx context.Context, d Resource) {
	o.mu.Lock()
	o.opened = o.without(d.Target)
	o.broken = slices.DeleteFunc(o.broken, func(b Resource) bool { return b.Target == d.Target })
	o.report()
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
	open := o.opened
	o.opened = nil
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
	return slices.DeleteFunc(slices.Clone(o.opened), func(d Resource) bool { return d.Owner == nil })
}
