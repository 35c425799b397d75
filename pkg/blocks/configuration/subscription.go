package configuration

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	contrib "github.com/dapr/components-contrib/configuration"
	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// maxSubscriptions is the number of subscriptions at the same time. Each can have a
	// connection to its store.
	maxSubscriptions = 200
	// maxWaiting is the number of changed keys that wait for a slow client.
	maxWaiting = 10000
)

// Request says what a client subscribes to.
type Request struct {
	Store string
	// Keys are the items. If it is empty, the client gets the changes of all items.
	Keys []string
	// Metadata is passed to the driver. It may be nil.
	Metadata map[string]string
	// Replace ends an older subscription with the same keys that has set Replace too.
	Replace bool
}

// id identifies requests for the same items.
func (r Request) id() string {
	keys := slices.Compact(slices.Sorted(slices.Values(r.Keys)))
	for _, name := range slices.Sorted(maps.Keys(r.Metadata)) {
		keys = append(keys, "", name, r.Metadata[name])
	}
	return strings.Join(append(keys, r.Store), "\x00")
}

// subscriptions tracks the open subscriptions of all clients.
type subscriptions struct {
	ending context.Context //nolint:containedctx // it ends when all subscriptions must end
	end    context.CancelFunc

	mu  sync.Mutex
	all map[string]*subscription // by ID
}

func (s *subscriptions) init() {
	s.ending, s.end = context.WithCancel(context.Background())
	s.all = make(map[string]*subscription)
}

// subscription passes changes from a store to one client.
type subscription struct {
	Request
	id string
	// life ends with the subscription. Its cause is why.
	life context.Context //nolint:containedctx // see above
	end  context.CancelCauseFunc
	// started says that the client knows the ID.
	started atomic.Bool
	// warned is the time of the last warning that it cannot resume. Only follow uses it.
	warned time.Time

	mu sync.Mutex
	// order has the keys whose newest items wait for the client.
	order   []string
	waiting Items
	wake    chan struct{} // has a value if something waits
}

// errUnsubscribed ends a subscription that the client no longer wants.
var errUnsubscribed = errors.New("unsubscribed")

// add starts a subscription. The caller must remove it.
func (s *subscriptions) add(ctx context.Context, r Request) (*subscription, error) {
	if s.ending.Err() != nil {
		return nil, errEnding()
	}
	n := &subscription{Request: r, id: uuid.NewString(), waiting: make(Items), wake: make(chan struct{}, 1)}
	n.life, n.end = context.WithCancelCause(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Replace {
		for _, old := range s.all {
			if old.Replace && old.Request.id() == r.id() {
				old.end(errUnsubscribed)
				delete(s.all, old.id)
			}
		}
	}
	if len(s.all) >= maxSubscriptions {
		n.end(nil)
		return nil, errTooMany()
	}
	s.all[n.id] = n
	return n, nil
}

func (s *subscriptions) remove(old *subscription) {
	old.end(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.all, old.id)
}

// unsubscribe ends the subscription of the store with the ID, or returns false.
func (s *subscriptions) unsubscribe(store, id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.all[id]
	if found == nil || found.Store != store {
		return false
	}
	found.end(errUnsubscribed)
	delete(s.all, id)
	return true
}

// EndStreams ends all subscriptions.
func (b *Block) EndStreams() { b.subscriptions.end() }

// Subscribe calls send once without items when the subscription has started, and then with each
// item that has changed. If send is slow, it gets only the newest version of an item. The
// subscription outlives a replaced store and lost connections. Then send gets all items again,
// because some may have changed. If send returns errSendAgain, it gets the newest version of the
// item again after a backoff. The context of send ends with the subscription. Subscribe
// returns nil after Unsubscribe. Other errors come from send or the context, or are an
// *apierror.Error.
func (b *Block) Subscribe(ctx context.Context, r Request, send func(ctx context.Context, id string, items Items) error) error {
	s, err := b.subscriptions.add(ctx, r)
	if err != nil {
		return err
	}
	defer b.subscriptions.remove(s)
	defer context.AfterFunc(b.subscriptions.ending, func() { s.end(errEnding()) })()

	var following sync.WaitGroup
	defer following.Wait()
	defer s.end(nil)
	started := make(chan struct{})
	following.Go(func() { s.end(b.follow(s, sync.OnceFunc(func() { close(started) }))) })

	select {
	case <-started:
		err = send(s.life, s.id, nil)
	case <-s.life.Done():
	}
	var failed failedItems
	for err == nil && s.life.Err() == nil {
		select {
		case <-s.wake:
			for key, item := range s.take() {
				if err == nil && s.life.Err() == nil {
					err = failed.note(key, item, send(s.life, s.id, Items{key: item}))
				}
			}
		case <-failed.due():
			s.putBack(failed.take())
		case <-s.life.Done():
		}
	}
	if s.life.Err() == nil {
		return err
	}
	if cause := context.Cause(s.life); !errors.Is(cause, errUnsubscribed) {
		return cause
	}
	return nil
}

// Unsubscribe ends a subscription. It returns false if the store has no subscription with the ID.
func (b *Block) Unsubscribe(storeName, id string) (bool, error) {
	open, err := b.open(storeName)
	if err != nil {
		return false, err
	}
	open.Release()
	return b.subscriptions.unsubscribe(storeName, id), nil
}

// put makes changed items wait for the client.
func (s *subscription) put(items Items) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, item := range items {
		if s.waiting[key] == nil {
			s.order = append(s.order, key)
		}
		if item == nil {
			item = new(contrib.Item)
		}
		s.waiting[key] = item
	}
	if len(s.order) > maxWaiting {
		s.end(errSlow(s.Store))
	}
	goroutine.Wake(s.wake)
}

// take yields the waiting items in the order in which their keys have changed.
func (s *subscription) take() func(yield func(string, *contrib.Item) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	order, items := s.order, s.waiting
	s.order, s.waiting = nil, make(Items)
	return func(yield func(string, *contrib.Item) bool) {
		for _, key := range order {
			if !yield(key, items[key]) {
				return
			}
		}
	}
}

const (
	// stable is how long a connection must last so that the next one follows without a pause.
	stable = time.Second
	// longestPause is the pause between attempts to subscribe again, after it has grown.
	longestPause = 4 * time.Second
	// warnEvery is the time between the warnings about a subscription that cannot resume.
	warnEvery = time.Minute
)

// follow watches the store until the subscription ends. It returns an error if it cannot start, or
// if there is no such store any more.
func (b *Block) follow(s *subscription, started func()) error {
	status, remove := b.statuses.Add(s.Store, "", nil) // the errors have no secrets any more
	defer remove()
	target := &outbound.Target{Retry: resiliency.Policy{MaxRetries: -1, Wait: resiliency.Exponential(250*time.Millisecond, longestPause)}}
	target.Retry.Retryable = func(err error) bool { return s.started.Load() && apierror.From(err).Code == codeSubscribe }
	for s.life.Err() == nil {
		if err := outbound.Do(s.life, target, 0, func(context.Context) error { return b.watch(s, status, started) }); err != nil {
			return err
		}
	}
	return nil
}

// watch makes changes wait for the client until the subscription ends, the store is replaced or
// closed, or a change could be missed. It calls started when it notices every change. If the
// subscription has started before, the client also gets all items.
func (b *Block) watch(s *subscription, status *driverreport.Receiving, started func()) error {
	open, err := b.open(s.Store)
	if err != nil {
		return err
	}
	defer open.Release()
	if err := open.Component.checkKeys(s.Keys); err != nil {
		return err
	}
	ctx, cancel := open.WhileOpen(s.life)
	defer cancel()
	store, start := open.Component, time.Now()
	lost, err := outbound.Call(ctx, store.target, opSubscribe, func(attempt context.Context) (<-chan error, error) {
		return s.connect(ctx, attempt, store, started)
	})
	subscribed := err == nil
	if subscribed {
		status.Set(nil)
		s.warned = time.Time{}
		err = <-lost
	}
	if ctx.Err() != nil {
		return nil
	}
	err = store.target.Secrets.Err(err)
	status.Set(err)
	if subscribed {
		b.log.Warn("lost the connection that reports changes; subscribing again", "component", s.Store, "error", err)
		if time.Since(start) > stable {
			return nil
		}
	} else if s.started.Load() && time.Since(s.warned) >= warnEvery {
		s.warned = time.Now()
		b.log.Warn("cannot subscribe again, so the app gets no changes; still trying", "component", s.Store, "error", err)
	}
	return errSubscribe(s.Store, s.Keys, err)
}

// connect makes the driver watch the store until ctx ends. It returns when the driver notices
// every change, or when the attempt has failed or ended. The channel gets the error when the
// driver has stopped.
func (s *subscription) connect(ctx, attempt context.Context, to *store, started func()) (<-chan error, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	watching, lost := make(chan struct{}), make(chan error, 1)
	go func() {
		defer cancel(nil)
		req := &contrib.SubscribeRequest{Keys: slices.Clone(s.Keys), Metadata: maps.Clone(s.Metadata)}
		err := to.Watch(ctx, req, func() {
			again := s.started.Swap(true)
			close(watching)
			started()
			if again {
				if err := s.refresh(ctx, to); err != nil {
					cancel(err)
				}
			}
		}, s.put)
		switch cause := context.Cause(ctx); {
		case cause != nil:
			err = cause
		case err == nil:
			err = errors.New("the driver has stopped")
		}
		lost <- err
	}()
	select {
	case <-watching:
		return lost, nil
	case err := <-lost:
		return nil, err
	case <-attempt.Done():
		cancel(attempt.Err())
		return nil, <-lost
	}
}

// refresh makes all items wait for the client, because some may have changed unnoticed.
func (s *subscription) refresh(ctx context.Context, from *store) error {
	items, err := from.get(ctx, s.Keys, s.Metadata)
	if err != nil {
		return err
	}
	all := make(Items, len(items))
	for _, key := range s.Keys {
		all[key] = nil // unless it has an item
	}
	maps.Copy(all, items)
	s.put(all)
	return nil
}
