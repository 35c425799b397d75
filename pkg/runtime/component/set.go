package component

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/runtime/svid"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// Kind tells a Set how to open the components of a building block.
type Kind[T io.Closer] struct {
	// Category is the first part of the components' types, such as "state".
	Category string
	// Check returns an error if there is no driver for the component.
	Check func(Spec) error
	// Open connects to the component. Its context ends after the component's
	// initTimeout. If Open returns an error, it has closed all its connections.
	Open func(context.Context, Spec) (T, error)
	// Capabilities returns the component's features as the metadata API names them,
	// such as "ETAG". It may be nil.
	Capabilities func(T) []string
	Log          *slog.Logger
}

// Owner opens, replaces and closes the components of one building block. *Set
// implements it.
type Owner interface {
	// Category is the first part of the components' types, such as "state".
	Category() string
	// Check returns an error if there is no driver for the component.
	Check(Spec) error
	// Open opens the component and then closes the one that had the same name. If
	// Open returns an error, the old component stays open. Open returns at the latest
	// when the context ends.
	Open(context.Context, Spec) error
	// NotOpen declares a component that could not be opened. Calls of the component
	// then fail with the reason.
	NotOpen(name string, reason error)
	// Close closes the component after its running calls have ended, or when the
	// context ends.
	Close(ctx context.Context, name string) error
	// Capabilities returns the component's features as the metadata API names them. It
	// returns nil if the component is not open.
	Capabilities(name string) []string
}

// Set opens, replaces and closes the components of one building block. It never
// closes a component while a call uses it. A component is declared from the first
// call of Open or NotOpen until Close. A Set is safe for concurrent use.
type Set[T io.Closer] struct {
	kind       Kind[T]
	undeclared func(name string) // may be nil

	mu      sync.RWMutex
	open    map[string]*Instance[T]
	notOpen map[string]error         // why a declared component is not open
	opening map[string]chan struct{} // each is closed when its attempt to open has ended
	changed chan struct{}            // closed and replaced when a component was opened
	ignored []resource.IgnoredComponent
}

// NewSet returns an empty set.
func NewSet[T io.Closer](k Kind[T]) *Set[T] {
	return &Set[T]{kind: k, open: make(map[string]*Instance[T]), notOpen: make(map[string]error), opening: make(map[string]chan struct{}), changed: make(chan struct{})}
}

// closing is larger than any number of calls.
const closing = 1 << 62

// Instance is an open component. Callers of Set.Get must release it after use.
type Instance[T io.Closer] struct {
	Component T

	// users counts the calls that use the component, plus closing from the moment at which it takes no more.
	users   atomic.Int64
	unused  chan struct{}     // gets a value when only closing is left
	secrets *secrettext.Hider // for the error of Close; may be nil
	svids   *svid.Source      // those with which the component was opened; may be nil
	leaving context.Context   //nolint:containedctx // cancelled when the component is about to be closed
	leave   context.CancelFunc
}

// WhileOpen returns a context that ends with its parent, or when the component will be replaced
// or closed. Then the caller must release the component soon. The caller must call cancel. Like the
// context of Open, it has the identity with which the driver logs in.
func (o *Instance[T]) WhileOpen(parent context.Context) (ctx context.Context, cancel context.CancelFunc) {
	ctx, end := context.WithCancel(o.svids.Attach(parent))
	stop := context.AfterFunc(o.leaving, end)
	return ctx, func() {
		stop()
		end()
	}
}

// Release ends the use of the component.
func (o *Instance[T]) Release() {
	if o.users.Add(-1) == closing {
		goroutine.Wake(o.unused) // use may have turned another caller away before
	}
}

func (o *Instance[T]) use() bool {
	open := o.users.Add(1) < closing
	if !open {
		o.Release()
	}
	return open
}

// MissingError is returned for a component that does not exist or is not open.
type MissingError struct {
	Name string
	// Reason says why the component is not open. It is nil if no component has the
	// name.
	Reason error
	// Declared lists the names of all declared components, sorted.
	Declared []string
	// Ignored is the component whose mistake is why no component has the name, or nil.
	Ignored *resource.IgnoredComponent
}

// Error implements error.
func (e *MissingError) Error() string {
	if e.Reason != nil {
		return fmt.Sprintf("component %s is not open: %v", e.Name, e.Reason)
	}
	if e.Ignored != nil {
		return e.Ignored.String()
	}
	return fmt.Sprintf("there is no component %s", e.Name)
}

// Unwrap returns the reason.
func (e *MissingError) Unwrap() error { return e.Reason }

// Explain turns an error of Set.Get into one of a building block's API. notReady is for a component that is
// declared but not open, notConfigured for a sidecar without components of this kind, and notFound for all
// others. notConfigured may be nil, which means notFound. The last two also name an ignored component.
func Explain[E error](err error, notReady func(name string, reason error) E, notConfigured func() E, notFound func(name string) E) error {
	var missing *MissingError
	switch {
	case !errors.As(err, &missing):
		return err
	case missing.Reason != nil:
		return notReady(missing.Name, missing.Reason)
	case notConfigured != nil && len(missing.Declared) == 0:
		return withIgnored(notConfigured(), missing.Ignored)
	}
	return withIgnored(notFound(missing.Name), missing.Ignored)
}

// Category implements Owner.
func (s *Set[T]) Category() string { return s.kind.Category }

// Check implements Owner.
func (s *Set[T]) Check(spec Spec) error { return s.kind.Check(spec) }

// Get returns the open component with the name. The caller releases it. The
// error is a *MissingError.
func (s *Set[T]) Get(name string) (*Instance[T], error) {
	for {
		s.mu.RLock()
		o := s.open[name]
		s.mu.RUnlock()
		if o == nil {
			err := s.missing(name)
			if err.Reason == nil && s.undeclared != nil {
				s.undeclared(name)
			}
			return nil, err
		}
		if o.use() {
			return o, nil
		}
		// The component was replaced after the lookup. Look up the new one.
	}
}

// OnUndeclared makes Get call f with each name that no component has. Callers of the API choose
// these names. Call OnUndeclared before the set is used.
func (s *Set[T]) OnUndeclared(f func(name string)) { s.undeclared = f }

func (s *Set[T]) missing(name string) *MissingError {
	s.mu.RLock()
	defer s.mu.RUnlock()
	err := &MissingError{Name: name, Reason: s.notOpen[name], Declared: s.names()}
	if err.Reason == nil {
		err.Ignored = s.findIgnored(name)
	}
	return err
}

// Open implements Owner.
func (s *Set[T]) Open(ctx context.Context, spec Spec) error {
	if err := s.kind.Check(spec); err != nil {
		return err
	}
	return s.put(ctx, spec.Name, spec.Hider(), func(ctx context.Context) (T, error) {
		if spec.DryRun {
			return s.kind.Open(dryrun.Context(ctx), spec)
		}
		return withPlainFiles(spec, func(spec Spec) (T, error) { return s.kind.Open(ctx, spec) })
	})
}

// Put calls open and stores the result under the name. It then closes the component
// that had the name before. Put returns when the context ends, even if open ignores
// the context.
func (s *Set[T]) Put(ctx context.Context, name string, open func(context.Context) (T, error)) error {
	return s.put(ctx, name, nil, open)
}

func (s *Set[T]) put(ctx context.Context, name string, secrets *secrettext.Hider, open func(context.Context) (T, error)) error {
	start := time.Now()
	ended, err := s.begin(ctx, name)
	if err != nil {
		return err
	}
	type result struct {
		component T
		err       error
	}
	opened := make(chan result, 1)
	go func() {
		defer ended()
		var r result
		defer func() {
			if p := recover(); p != nil {
				r.err = fmt.Errorf("the driver failed: %v", p)
			}
			opened <- r
		}()
		r.component, r.err = open(ctx)
	}()
	select {
	case r := <-opened:
		if r.err != nil {
			return r.err
		}
		s.replace(ctx, name, r.component, secrets)
		return nil
	case <-ctx.Done():
		go func() {
			if r := <-opened; r.err == nil {
				_ = r.component.Close() // opened too late: Put has returned an error
			}
		}()
		return fmt.Errorf("no response within %s: %w", time.Since(start).Round(time.Millisecond), ctx.Err())
	}
}

// begin waits until no other attempt to open the component is running. So a driver
// that hangs is not started a second time.
func (s *Set[T]) begin(ctx context.Context, name string) (ended func(), err error) {
	for {
		s.mu.Lock()
		other := s.opening[name]
		if other == nil {
			done := make(chan struct{})
			s.opening[name] = done
			s.mu.Unlock()
			return func() {
				s.mu.Lock()
				delete(s.opening, name)
				s.mu.Unlock()
				close(done)
			}, nil
		}
		s.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return nil, errors.New("the previous attempt has not ended: the server does not respond")
		}
	}
}

func (s *Set[T]) replace(ctx context.Context, name string, component T, secrets *secrettext.Hider) {
	leaving, leave := context.WithCancel(context.Background())
	s.mu.Lock()
	old := s.open[name]
	s.open[name] = &Instance[T]{Component: component, unused: make(chan struct{}, 1), secrets: secrets, svids: svid.From(ctx), leaving: leaving, leave: leave}
	delete(s.notOpen, name)
	close(s.changed)
	s.changed = make(chan struct{})
	s.mu.Unlock()
	if old == nil {
		return
	}
	if err := old.close(ctx); err != nil {
		s.kind.Log.Warn("cannot close the replaced component", "component", name, "error", err)
	}
}

// NotOpen implements Owner. If an older version of the component is open, calls still
// use that one.
func (s *Set[T]) NotOpen(name string, reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.notOpen[name] = reason
}

// Close implements Owner. It does nothing if the component is not open.
func (s *Set[T]) Close(ctx context.Context, name string) error {
	s.mu.Lock()
	o := s.open[name]
	delete(s.open, name)
	delete(s.notOpen, name)
	s.mu.Unlock()
	if o == nil {
		return nil
	}
	return o.close(ctx)
}

// close returns when the context ends, because some drivers wait for their server.
func (o *Instance[T]) close(ctx context.Context) error {
	o.leave()
	done := make(chan error, 1)
	go func() {
		if o.users.Add(closing) != closing {
			<-o.unused
		}
		done <- o.secrets.Err(o.Component.Close())
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Follow calls run once for each component that is open now or is opened later, each in
// its own goroutine. The context of run ends when the component is replaced or closed, which
// waits until run has returned. Follow returns when ctx has ended and every run has returned.
func (s *Set[T]) Follow(ctx context.Context, run func(ctx context.Context, name string, component T)) {
	var group sync.WaitGroup
	defer group.Wait()
	seen := make(map[string]*Instance[T])
	for {
		s.mu.RLock()
		open, changed := maps.Clone(s.open), s.changed
		s.mu.RUnlock()
		for name, o := range open {
			if seen[name] == o || !o.use() {
				continue
			}
			group.Go(func() {
				defer o.Release()
				runCtx, cancel := o.WhileOpen(ctx)
				defer cancel()
				run(runCtx, name, o.Component)
			})
		}
		seen = open
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// Declared reports whether there is a component with the name, open or not.
func (s *Set[T]) Declared(name string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.open[name] != nil || s.notOpen[name] != nil
}

// Names returns the names of all declared components, open or not, sorted.
func (s *Set[T]) Names() []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.names()
}

func (s *Set[T]) names() []string {
	names := slices.Collect(maps.Keys(s.open))
	for name := range s.notOpen {
		if s.open[name] == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Capabilities implements Owner.
func (s *Set[T]) Capabilities(name string) []string {
	if s.kind.Capabilities == nil {
		return nil
	}
	o, err := s.Get(name)
	if err != nil {
		return nil
	}
	defer o.Release()
	return s.kind.Capabilities(o.Component)
}
