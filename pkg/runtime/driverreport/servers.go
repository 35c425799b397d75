package driverreport

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// This file lets a driver tell the sidecar whether its server works, also while no call uses the component. The driver
// reaches the sidecar through the context of Risks.Attach.

// probeTimeout is the time in which a server must respond.
const probeTimeout = 4 * time.Second

// ServerProbe asks a server, and fills all fields of the result but Component. It must return when ctx ends, and may be
// called concurrently.
type ServerProbe func(ctx context.Context) symptom.Server

// ServerWatcher keeps a probe for the sidecar. A nil ServerWatcher does nothing.
type ServerWatcher struct {
	owner
	probe ServerProbe
}

// WatchServer keeps a probe until Stop. It returns nil unless ctx is from Attach.
func WatchServer(ctx context.Context, probe ServerProbe) *ServerWatcher {
	o, ok := ctx.Value(ownerKey{}).(owner)
	if !ok {
		return nil
	}
	w := &ServerWatcher{owner: o, probe: probe}
	o.list.servers.Store(w, nil)
	return w
}

// Stop removes the probe. It does not wait for a running one.
func (w *ServerWatcher) Stop() {
	if w != nil {
		w.list.servers.Delete(w)
	}
}

// Servers runs all probes at the same time, and returns one result for each component, sorted. It never returns nil.
func (l *Risks) Servers(ctx context.Context) []symptom.Server {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var (
		mu     sync.Mutex
		probes sync.WaitGroup
	)
	all := []symptom.Server{}
	for key := range l.servers.Range {
		w := key.(*ServerWatcher)
		probes.Go(func() {
			server := w.probe(ctx)
			server.Component = w.component
			if _, isOpen := l.servers.Load(w); !isOpen { // The probe may have failed because its component was closed.
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, server)
		})
	}
	probes.Wait()
	slices.SortFunc(all, func(a, b symptom.Server) int { return cmp.Compare(a.Component, b.Component) })
	// During a reload, the old and the new version of a component are both open.
	return slices.CompactFunc(all, func(a, b symptom.Server) bool { return a.Component == b.Component })
}
