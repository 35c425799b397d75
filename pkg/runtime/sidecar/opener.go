package sidecar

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
)

const (
	// openTimeout limits one attempt to open a component without initTimeout,
	// and the closing of all.
	openTimeout = 5 * time.Second
	firstRetry  = 250 * time.Millisecond
	lastRetry   = 5 * time.Second
)

// declared is a resource that the sidecar opens: a component or an HTTP
// endpoint.
type declared struct {
	// target is its name in health checks, such as "component orders".
	target string
	// label is its name in logs, such as "orders (state.redis/v1)".
	label string
	// content is the resource's specification. If it changes, the resource is
	// opened again.
	content any
	// owner holds the open component. It is nil for an HTTP endpoint.
	owner component.Owner
	spec  component.Spec // its name, type and version; empty for an HTTP endpoint
	// secretStore is the target of the secret store that must be opened first,
	// or empty.
	secretStore string
	// optional is spec.ignoreErrors: the sidecar can be ready without the
	// resource.
	optional bool
	// outdated is why the newest version cannot be opened while this one is in
	// use, or empty.
	outdated string

	open    func(context.Context) error
	notOpen func(reason error)
	close   func(context.Context) error
}

// opener opens the declared resources, tries again if that fails, and follows
// changes of the list. One goroutine compares the lists, and one more per
// resource opens it.
type opener struct {
	log   *slog.Logger
	ready *readiness
	// strict makes run fail if a resource cannot be opened at the start.
	strict  bool
	metrics *componentMetrics
	// reportOutdated, if set, receives which resources are in use in an old
	// version, each with the reason, whenever that changes.
	reportOutdated func(string)
	// reportComponents, if set, receives all components whenever they have changed, but not
	// before each was tried once.
	reportComponents func([]instances.Component)

	mu       sync.Mutex
	opened   []declared            // in the order in which they were opened
	broken   []declared            // not open; outdated says why
	ignored  []instances.Component // never opened, because of mistakes in their files
	tried    bool                  // all components were tried once
	reported string                // the last value for reportOutdated
	listed   []instances.Component // the last value for reportComponents
}

// componentMetrics counts the components that were opened. Nil counts nothing.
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
	if m != nil {
		m.loaded.Inc()
		m.initialized.WithLabelValues(typ).Inc()
	}
}

// opening is a declared resource and the goroutine that opens it.
type opening struct {
	declared
	cancel context.CancelFunc
	tried  chan struct{} // closed after the first attempt
	done   chan struct{} // closed when the goroutine has ended
}

func (o *opening) stop() {
	o.cancel()
	<-o.done
}

// run opens the first list, then follows the lists from updates until the
// context ends. It opens new resources, replaces changed ones and closes
// removed ones. It calls firstTried when every resource of the first list was
// tried once.
func (o *opener) run(ctx context.Context, first []declared, updates <-chan []declared, firstTried func()) error {
	ctx, cancel := context.WithCancel(ctx)
	all := make(map[string]*opening)
	defer func() {
		cancel()
		for _, other := range all {
			other.stop() // so that close finds everything that is open
		}
	}()

	var failed chan error
	if o.strict {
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
func (o *opener) change(ctx context.Context, all map[string]*opening, list []declared, failed chan<- error) []*opening {
	wanted := make(map[string]declared, len(list))
	for _, d := range list {
		wanted[d.target] = d
	}
	for target, old := range all {
		d, ok := wanted[target]
		if ok && reflect.DeepEqual(old.content, d.content) {
			delete(wanted, target)
			continue
		}
		old.stop()
		delete(all, target)
		if !ok || d.owner != old.owner {
			o.remove(ctx, old.declared)
		}
	}
	var started []*opening
	for _, d := range list {
		if _, ok := wanted[d.target]; !ok {
			continue
		}
		s := &opening{declared: d, tried: make(chan struct{}), done: make(chan struct{})}
		all[d.target] = s
		started = append(started, s)
		o.notReady(d, errors.New("starting"))
	}
	for _, s := range started { // all contains every secret store now
		openCtx, cancel := context.WithCancel(ctx)
		s.cancel = cancel
		go o.keepTrying(openCtx, s, all[s.secretStore], failed)
	}
	return started
}

// keepTrying opens one resource after the first attempt to open its secret
// store. It tries again until that works or the context ends.
func (o *opener) keepTrying(ctx context.Context, s, store *opening, failed chan<- error) {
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
		err := s.open(ctx)
		switch {
		case err == nil:
			o.loaded(s.declared)
			return
		case ctx.Err() != nil:
			return
		case failed != nil && !s.optional:
			select {
			case failed <- fmt.Errorf("component %s cannot be opened: %w; fix it, or set spec.ignoreErrors to start without it", s.label, err):
			default: // another one was first
			}
			return
		case errors.As(err, new(*resource.VariableError)): // it will never be set
			o.log.Warn(fmt.Sprintf("Component %s is left out: %v", s.label, err))
			o.notReady(s.declared, err)
			return
		}
		pause := pauses.Next()
		o.failed(s.declared, err, pause)
		firstTry()
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

func (o *opener) loaded(d declared) {
	o.mu.Lock()
	o.opened = append(o.without(d.target), d)
	o.broken = slices.DeleteFunc(o.broken, func(b declared) bool { return b.target == d.target })
	o.report()
	o.mu.Unlock()
	if d.owner != nil {
		o.metrics.count(d.spec.Type)
	}
	o.ready.set(d.target, "")
	o.log.Info("Component loaded: " + d.label)
}

func (o *opener) failed(d declared, err error, pause time.Duration) {
	if o.keepOld(d.target, err) {
		o.log.Error(fmt.Sprintf("the new version of component %s cannot be opened, so the old version stays in use: %v; trying again in %s", d.label, err, pause))
		return
	}
	o.log.Warn(fmt.Sprintf("Component %s is not ready: %v; trying again in %s", d.label, err, pause))
	o.notReady(d, err)
}

// notReady records why the resource is not open, for calls and health checks.
// An optional resource does not make the sidecar unready, nor does a resource
// whose old version is still in use.
func (o *opener) notReady(d declared, reason error) {
	if o.isOpen(d.target) {
		return
	}
	d.notOpen(reason)
	o.mu.Lock()
	o.broken = slices.DeleteFunc(o.broken, func(b declared) bool { return b.target == d.target })
	d.outdated = reason.Error()
	o.broken = append(o.broken, d)
	o.report()
	o.mu.Unlock()
	if !d.optional {
		o.ready.set(d.target, reason.Error())
	}
}

// keepOld records why the new version of a resource cannot be opened. It returns
// false if no old version is in use.
func (o *opener) keepOld(target string, reason error) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	i := slices.IndexFunc(o.opened, func(d declared) bool { return d.target == target })
	if i >= 0 {
		o.opened[i].outdated = reason.Error()
		o.report()
	}
	return i >= 0
}

// report calls reportOutdated and reportComponents after a change. The caller holds the lock.
func (o *opener) report() {
	if all := o.status(); o.tried && o.reportComponents != nil && !slices.Equal(all, o.listed) {
		o.listed = all
		o.reportComponents(all)
	}
	var outdated []string
	for _, d := range o.opened {
		if d.outdated != "" {
			outdated = append(outdated, d.target+": "+d.outdated)
		}
	}
	if text := strings.Join(outdated, "; "); text != o.reported && o.reportOutdated != nil {
		o.reported = text
		o.reportOutdated(text)
	}
}

// status returns all components, sorted by name. The caller holds the lock.
func (o *opener) status() []instances.Component {
	var all []instances.Component
	add := func(list []declared, open bool) {
		for _, d := range list {
			if d.owner != nil { // no HTTP endpoint
				all = append(all, instances.Component{Name: d.spec.Name, Type: d.spec.Type, Version: d.spec.Version, Open: open, Problem: d.outdated})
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

// setIgnored replaces the list of components that have mistakes in their files.
func (o *opener) setIgnored(all []instances.Component) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ignored = all
	o.report()
}

func (o *opener) isOpen(target string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.ContainsFunc(o.opened, func(d declared) bool { return d.target == target })
}

// without returns the open resources except one. The caller holds the lock.
func (o *opener) without(target string) []declared {
	return slices.DeleteFunc(o.opened, func(d declared) bool { return d.target == target })
}

// remove closes a resource that is no longer declared.
func (o *opener) remove(ctx context.Context, d declared) {
	o.mu.Lock()
	o.opened = o.without(d.target)
	o.broken = slices.DeleteFunc(o.broken, func(b declared) bool { return b.target == d.target })
	o.report()
	o.mu.Unlock()
	o.ready.set(d.target, "")
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	if err := d.close(ctx); err != nil {
		o.log.Warn(fmt.Sprintf("component %s did not close: %v", d.label, err))
		return
	}
	o.log.Info("Component removed: " + d.label)
}

// close closes the open resources, the last opened first.
func (o *opener) close(ctx context.Context) error {
	o.mu.Lock()
	open := o.opened
	o.opened = nil
	o.mu.Unlock()
	var errs []error
	for _, d := range slices.Backward(open) {
		if err := d.close(ctx); err != nil {
			errs = append(errs, fmt.Errorf("close component %s: %w", d.label, err))
		}
	}
	return errors.Join(errs...)
}

// components returns the open components in the order in which they were
// opened.
func (o *opener) components() []declared {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(o.opened), func(d declared) bool { return d.owner == nil })
}
