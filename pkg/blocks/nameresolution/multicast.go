package nameresolution

import (
	"context"
	"slices"
	"sync"
	"time"
)

// gatherTime is how long calls wait for further replicas after the first one has responded by multicast.
const gatherTime = 50 * time.Millisecond

// browser has the contract of browse.
type browser func(ctx context.Context, appID string, known []string, found func(address string)) error

// browseNetwork is the browser of a program that has the driver for multicast DNS. In others it finds nothing.
func browseNetwork(ctx context.Context, appID string, known []string, found func(address string)) error {
	if Drivers.Check(multicast) == nil {
		return browse(ctx, appID, known, found)
	}
	return nil
}

// gathering collects the responses to one search by multicast. It is safe for concurrent use.
type gathering struct {
	// ready is closed when the replicas of the last search have responded, or gatherTime after the first response.
	ready chan struct{}

	mu    sync.Mutex
	found []Sidecar
	// late gets the responses that come after publish.
	late func(Sidecar)
}

// gather searches in the background for searchTime. before has the result of the last search.
func (r *local) gather(appID string, before []Sidecar) *gathering {
	g := &gathering{ready: make(chan struct{})}
	setReady := sync.OnceFunc(func() { close(g.ready) })
	var known []string
	for _, s := range before {
		known = append(known, s.Address)
	}
	isMissing := func(s Sidecar) bool { return !slices.Contains(g.found, s) }
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), searchTime)
		defer cancel()
		err := r.browse(ctx, appID, known, func(address string) {
			g.mu.Lock()
			defer g.mu.Unlock()
			s := Sidecar{Address: address}
			if !isMissing(s) {
				return
			}
			g.found = append(g.found, s)
			switch {
			case g.late != nil:
				g.late(s)
			case len(before) > 0 && !slices.ContainsFunc(before, isMissing):
				setReady()
			case len(g.found) == 1:
				time.AfterFunc(gatherTime, setReady)
			}
		})
		if err != nil {
			r.warnOfRefusedQuery(err)
		}
	}()
	return g
}

// warnOfRefusedQuery warns once, because every call of a missing app searches again.
func (r *local) warnOfRefusedQuery(err error) {
	r.refusedQuery.Do(func() {
		r.log.Warn("apps on other machines cannot be found, because no network interface can send a multicast DNS query; "+
			`on macOS, allow "Local Network" for your terminal or IDE in the privacy settings`, "error", err)
	})
}

// publish caches the sidecars that have responded, and adds those that respond later. It returns nil if none has. The
// earlier addresses are no substitute, because another app may have them now, with a sidecar that accepts any call.
// Only a live connection rules that out, and package invoke knows those.
func (r *local) publish(k key, g *gathering) *sidecars {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.found) == 0 {
		return nil
	}
	g.late = func(s Sidecar) {
		r.edit(k, func(found []Sidecar) []Sidecar { return append(found, s) })
	}
	return r.store(k, &sidecars{found: slices.Clone(g.found), expires: r.clock().Add(multicastCacheTime), byMulticast: true})
}

// lastResponders returns the sidecars that multicast has found, and that no call has missed since.
func (r *local) lastResponders(k key) []Sidecar {
	if s := r.cached(k); s != nil && s.byMulticast {
		return slices.Clone(s.found)
	}
	return nil
}
