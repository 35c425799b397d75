package actor

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// storePoll is how often a sidecar without a store for actors checks whether one has appeared.
	storePoll = time.Second
	// successorPoll is how often HandOver checks whether it can continue.
	successorPoll = 250 * time.Millisecond
)

// declaration has the types that an app has declared on one stream, or one type of an HTTP app.
type declaration struct {
	types     map[string]settings
	callbacks callbacks
}

// hosting is the state that decides which types the sidecar hosts. Block.mu guards it.
type hosting struct {
	// The app is up if it is alive, and neither of the others is set.
	alive, suspended, leaving bool
	// yielded has the types that are left to other replicas while the app's port is closed.
	yielded []string
	// declarations come from the open streams, the oldest first, or from the last response of an HTTP app.
	declarations []*declaration
	// stopDiscovery is set while an HTTP app is up. Until the app has responded, its last declaration is outdated.
	stopDiscovery context.CancelFunc
	outdated      bool
	// problem says why the app's last response declared no types, or is empty.
	problem string
	// starting keeps the sidecar from being ready for a moment, in which it learns whether the app has actors.
	starting bool

	// hosted has the registered types. Only update changes it.
	hosted map[string]*declaration
	// reported and internal are the app's types and the sidecar's own, as placement was told last.
	reported, internal []string
	// reason and watched are the readiness reason and the reminder types that announce has reported last.
	reason  string
	watched []string
	// wasReady is set once reason has been empty.
	wasReady bool
}

func (h *hosting) up() bool { return h.alive && !h.suspended && !h.leaving }

// Run follows placement and the app until the context ends. End it after Leave and after the servers, and before
// the state stores are closed.
func (b *Block) Run(ctx context.Context) {
	if b.placement == nil {
		b.log.Info("Actor runtime disabled: " + b.o.WhyNoPlacement)
		return
	}
	var group sync.WaitGroup
	following, stop := context.WithCancel(context.WithoutCancel(ctx))
	group.Go(func() { b.placement.Run(following) })
	var yielding sync.WaitGroup
	yielding.Go(func() { b.yieldWhileDown(ctx) })
	for alive := true; ctx.Err() == nil && b.o.WaitApp(ctx, alive) == nil; alive = !alive {
		b.change(ctx, func() { b.alive = alive })
		if b.o.ConnectAtOnce && !b.queriesApp() {
			b.placement.Connect()
		}
	}
	yielding.Wait()
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), b.o.Grace)
	defer cancel()
	b.change(closing, func() { b.leaving = true })
	b.timers.close()
	_ = b.host.Close(closing) // it fails only to close a connection
	stop()
	group.Wait()
	b.background.Wait()
}

// Hosts reports whether the sidecar hosts a type.
func (b *Block) Hosts() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.hosted) > 0
}

func (b *Block) hostsType(actorType string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.hosted[actorType] != nil
}

// Suspend drains and deactivates the app's actors before the app is stopped, and hosts none until Resume. When the
// context ends, it cancels their running calls.
func (b *Block) Suspend(ctx context.Context) { b.change(ctx, func() { b.suspended = true }) }

// HandOver is Suspend for an app that will not come back. While nobody else hosts its types and the app still listens,
// it keeps them, because their calls would fail otherwise. It returns when they are suspended, or when ctx ends.
func (b *Block) HandOver(ctx context.Context) {
	for b.ServesAlone(ctx) {
		if !backoff.Sleep(ctx, successorPoll) {
			return
		}
	}
	b.Suspend(ctx)
}

// ServesAlone reports whether the app can take calls of a type that has no other host.
func (b *Block) ServesAlone(ctx context.Context) bool {
	if b.placement == nil || b.placement.Serving() != nil {
		return false
	}
	b.mu.Lock()
	types := slices.Collect(maps.Keys(b.hosted))
	b.mu.Unlock()
	alone := slices.ContainsFunc(types, func(name string) bool {
		hosts, err := b.placement.Hosts(ctx, name)
		return err == nil && len(hosts) == 1
	})
	return alone && (!b.queriesApp() || !b.o.App.Refuses(ctx))
}

// Resume ends Suspend. Call it between the end of the app's process and the start of the next one, which may have other types.
func (b *Block) Resume(ctx context.Context) {
	if b.placement != nil && b.queriesApp() { // Streams can come from other processes too.
		b.host.AppEnded(b.declares)
	}
	b.change(ctx, func() { b.suspended = false })
}

// Leave drains and deactivates the app's actors, hands them to other sidecars, and ends the streams. The actors
// need the API in that time. Afterwards the app can still call the actors of others. Call it once.
func (b *Block) Leave(ctx context.Context) {
	defer close(b.left)
	if b.placement == nil {
		return
	}
	b.change(ctx, func() { b.leaving = true })
	if err := b.placement.Leave(ctx); err != nil {
		b.log.Warn("placement has not confirmed that this sidecar leaves, so calls of its actors may wait for some seconds: " + err.Error())
	}
}

// declare hosts the types of a stream, in place of those of older streams with the same names.
func (b *Block) declare(ctx context.Context, d *declaration) {
	b.change(ctx, func() { b.declarations = append(b.declarations, d) })
}

// withdraw removes a declaration that declare has added.
func (b *Block) withdraw(ctx context.Context, d *declaration) {
	b.change(ctx, func() {
		b.declarations = slices.DeleteFunc(b.declarations, func(other *declaration) bool { return other == d })
	})
}

// change edits b.hosting, and returns when the hosted types match it, or when the context ends.
func (b *Block) change(ctx context.Context, edit func()) {
	if b.placement == nil {
		return
	}
	b.mu.Lock()
	edit()
	switch discovering := b.stopDiscovery != nil; {
	case b.up() && !discovering && b.queriesApp():
		life, stop := context.WithCancel(context.WithoutCancel(ctx))
		b.stopDiscovery, b.outdated = stop, true
		b.background.Go(func() { b.discoverTypes(life) })
	case !b.up() && discovering:
		b.stopDiscovery()
		b.stopDiscovery = nil
	}
	declared := make(map[string]*declaration)
	for _, d := range b.declarations {
		for name := range d.types {
			declared[name] = d
		}
	}
	b.declared.Store(&declared)
	b.mu.Unlock()

	select {
	case b.updating <- struct{}{}: // also if the context has ended: the types must still be given up
	default:
		select {
		case b.updating <- struct{}{}:
		case <-ctx.Done():
			b.background.Go(func() { // the running update may have read the state before this edit
				b.updating <- struct{}{}
				b.settle(ctx)
			})
			return
		}
	}
	b.settle(ctx)
}

// settle updates until nothing changes. The caller has filled b.updating, and settle empties it.
func (b *Block) settle(ctx context.Context) {
	for b.update(ctx) {
		b.announce()
	}
	<-b.updating
}

// wanted returns the types to host. The caller holds mu.
func (b *Block) wanted() map[string]*declaration {
	declared := maps.Clone(*b.declared.Load())
	for _, name := range b.yielded {
		delete(declared, name)
	}
	if !b.up() || b.outdated || len(declared) == 0 {
		return nil
	}
	if len(b.hosted) > 0 { // a store that goes away fails only the calls that need it
		return declared
	}
	_, err := b.o.Store.ActorStore()
	if !preventsHosting(err) {
		return declared
	}
	if !b.storeless.Swap(true) {
		b.log.WarnContext(diagnostics.Outage("actors"), "the app has the actor types "+list(declared)+", which are not hosted, because "+err.Error())
		b.background.Go(b.awaitStore)
	}
	return nil
}

// awaitStore hosts the types when their store has appeared, which a reload can cause.
func (b *Block) awaitStore() {
	for needed := true; needed && backoff.Sleep(b.timers.ctx, storePoll); {
		needed = b.lacksStore() && len(*b.declared.Load()) > 0
	}
	b.change(b.timers.ctx, func() { b.storeless.Store(false) })
}

// update makes the hosted types the wanted ones, and reports whether they have changed.
func (b *Block) update(ctx context.Context) bool {
	b.mu.Lock()
	old, wanted := b.hosted, b.wanted()
	planned := b.suspended || b.leaving || b.o.Gate.Draining()
	b.mu.Unlock()
	if maps.Equal(old, wanted) {
		return false
	}
	// A type with a new declaration is deactivated too: the app that has its actors in memory may get it back later.
	var gone, staying []string
	for name, d := range old {
		if wanted[name] != d {
			gone = append(gone, name)
		}
		if wanted[name] != nil {
			staying = append(staying, name)
		}
	}
	if len(gone) > 0 {
		for _, name := range gone {
			b.register(name, old[name].types[name].forUnregistering(planned), old[name])
		}
		b.report(staying)
		b.unregister(ctx, gone, planned)
		b.timers.removeAll(func(actor Ref) bool { return slices.Contains(gone, actor.Type) })
	}
	for name, d := range wanted {
		s := d.types[name]
		b.register(name, s, d)
	}
	b.report(slices.Collect(maps.Keys(wanted)))
	b.mu.Lock()
	b.hosted = wanted
	b.mu.Unlock()
	if len(wanted) > 0 {
		b.log.Info("hosting the actor types " + list(wanted))
	}
	return true
}

func (b *Block) register(name string, s settings, d *declaration) {
	b.host.Register(name, s.forHost(b.o.Round), handler{b, d.callbacks})
}

// unregister drains types. Unless the app is being stopped, the time is limited, because it cannot host them again
// meanwhile.
func (b *Block) unregister(ctx context.Context, names []string, planned bool) {
	if !planned {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, b.o.Round)
		defer cancel()
	}
	b.host.Unregister(ctx, names...)
}

// announce tells the health checks and the scheduler what the sidecar can serve.
func (b *Block) announce() {
	b.mu.Lock()
	defer b.mu.Unlock()
	watched := append(slices.Sorted(maps.Keys(b.hosted)), b.internal...)
	if b.placement.Serving() != nil {
		watched = nil // so the scheduler gives their reminders to other sidecars
	}
	leftOut := b.placement.LeftOut()
	watched = slices.DeleteFunc(watched, func(name string) bool { return slices.Contains(leftOut, name) })
	reason := b.whyUnready()
	b.wasReady = b.wasReady || reason == ""
	if reason != b.reason {
		b.reason = reason
		b.o.SetReady(reason)
	}
	if b.o.Scheduler != nil && !slices.Equal(watched, b.watched) {
		b.watched = watched
		b.o.Scheduler.HandleReminders(watched, b.fireReminder)
	}
}

// list returns the first type names in sorted order, for a log line.
func list(types map[string]*declaration) string {
	const most = 10
	names := slices.Sorted(maps.Keys(types))
	if len(names) > most {
		names = append(names[:most], "…")
	}
	return strings.Join(names, ", ")
}
