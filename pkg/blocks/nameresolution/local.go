package nameresolution

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	contrib "github.com/dapr/components-contrib/nameresolution"
	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
)

// Names of properties.
const (
	dirProperty     = "folder"
	privateProperty = "private"
	// multicastProperty is false in a Configuration whose apps use only the registry, and true in one whose apps search
	// the network for every app that is not there.
	multicastProperty = "multicast"
)

const (
	// cacheTime is how long addresses from the registry are cached. New instances of an
	// app receive calls after this time.
	cacheTime = time.Second
	// multicastCacheTime is how long addresses from multicast DNS are cached.
	multicastCacheTime = 5 * time.Second
	// searchTime is how long ResolveID searches. An app may start at the same time as
	// its caller.
	searchTime = time.Second
	poll       = 20 * time.Millisecond
)

// One of these follows the error about an app that is not found.
const (
	adviceForOthers = "; for another user, machine or container, add DAPR_SAME_USER_ONLY=false and --dapr-listen-addresses"
	adviceToSearch  = "; to search other users, machines and containers, set spec.nameResolution.configuration.multicast to true in the caller's Configuration"
)

// reach says which apps that are not in the registry are searched by multicast.
type reach int

const (
	// reachAll is the user's choice.
	reachAll reach = iota
	// reachUnseen leaves out the apps that were in the registry before. Such an app has stopped, and whoever announces
	// its ID is probably a colleague.
	reachUnseen
	reachNone
)

var (
	errNotFound = errors.New("no running app has this ID")
	multicast   = component.Spec{Name: "mdns", Type: "nameresolution.mdns"}
)

// NewLocal returns the default resolver outside Kubernetes. It searches in the
// registry of this machine (see package instances). Apps that are not there are
// searched by multicast DNS, unless the sidecar is private or has found them there
// before. It returns the instances of an app in turn.
func NewLocal(log *slog.Logger) Resolver { return newLocal(log) }

func newLocal(log *slog.Logger) *local {
	return &local{log: log, clock: time.Now, browse: browseNetwork}
}

type local struct {
	dir          string // empty if the user has no home directory
	log          *slog.Logger
	clock        func() time.Time
	browse       browser
	announcer    Resolver // nil if this sidecar is not announced by multicast
	reach        reach
	refusedQuery sync.Once

	cache    sync.Map   // of key to *sidecars
	writing  sync.Mutex // orders the changes of cache
	searches singleflight.Group
}

type key struct{ namespace, appID string }

// sidecars are the sidecars of one app.
type sidecars struct {
	found       []Sidecar
	expires     time.Time
	turn        atomic.Uint32
	byMulticast bool
}

func (s *sidecars) next() Sidecar { return s.found[int(s.turn.Add(1))%len(s.found)] }

// Init reads the registry's directory from the Configuration, or else from the
// properties. It announces the sidecar by multicast, unless only the same user may call
// it.
func (r *local) Init(ctx context.Context, md contrib.Metadata) error {
	r.dir = md.Properties[dirProperty]
	if c, ok := md.Configuration.(map[string]any); ok && c[dirProperty] != nil {
		dir, ok := c[dirProperty].(string)
		if !ok {
			return fmt.Errorf("configuration %s is %T: it is the path of a directory", dirProperty, c[dirProperty])
		}
		r.dir = dir
	}
	private := md.Properties[privateProperty] != ""
	r.reach = reachOf(md.Configuration, private)
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	if !private && r.reach != reachNone {
		if err := r.announce(ctx, md); err != nil {
			r.log.Warn("sidecars of other users and machines cannot find this one, because multicast DNS does not work: " + err.Error())
		}
	}
	return nil
}

func reachOf(configuration any, private bool) reach {
	settings, _ := configuration.(map[string]any)
	switch written := fmt.Sprint(settings[multicastProperty]); {
	case written == "true":
		return reachAll
	case written == "false", private:
		return reachNone
	}
	return reachUnseen
}

// searchesNetwork reports whether an app that is not in the registry is searched by multicast.
func (r *local) searchesNetwork(k key) bool {
	before := r.cached(k)
	hasRunHere := before != nil && !before.byMulticast
	return r.reach == reachAll || r.reach == reachUnseen && !hasRunHere
}

func (r *local) announce(ctx context.Context, md contrib.Metadata) error {
	announcer, err := Drivers.New(multicast, r.log)
	if err != nil {
		return err
	}
	if err := announcer.Init(ctx, md); err != nil {
		return err
	}
	r.announcer = announcer
	return nil
}

// ResolveID returns the address of a sidecar of the app.
func (r *local) ResolveID(ctx context.Context, req contrib.ResolveRequest) (string, error) {
	s, err := r.Resolve(ctx, req)
	return s.Address, err
}

// Resolve returns a sidecar of the app. It searches for up to one second.
func (r *local) Resolve(ctx context.Context, req contrib.ResolveRequest) (Sidecar, error) {
	k := key{req.Namespace, req.ID}
	if s := r.cached(k); s != nil && len(s.found) > 0 && r.clock().Before(s.expires) {
		return s.next(), nil
	}
	// Concurrent calls share one search. It continues when one of them is cancelled.
	result := r.searches.DoChan(k.namespace+"/"+k.appID, func() (any, error) { return r.search(k) })
	select {
	case res := <-result:
		if res.Err != nil {
			return Sidecar{}, res.Err
		}
		return res.Val.(*sidecars).next(), nil
	case <-ctx.Done():
		return Sidecar{}, ctx.Err()
	}
}

func (r *local) search(k key) (*sidecars, error) {
	timeout := time.After(searchTime)
	responses := new(gathering) // started when the first registry lookup finds nothing
	onNetwork := r.searchesNetwork(k)
	advice := adviceToSearch
	if onNetwork {
		advice = adviceForOthers
	}
	for {
		found, err := r.registered(k)
		if len(found) > 0 {
			return r.store(k, &sidecars{found: found, expires: r.clock().Add(cacheTime)}), nil
		}
		if responses.ready == nil && onNetwork {
			responses = r.gather(k.appID, r.lastResponders(k))
		}
		select {
		case <-time.After(poll):
			continue
		case <-responses.ready:
		case <-timeout:
		}
		if s := r.publish(k, responses); s != nil {
			return s, nil
		}
		err = fmt.Errorf("couldn't find service: %s: %w: start it with `dapr run --app-id %[1]s`%[3]s", k.appID, cmp.Or(err, errNotFound), advice)
		if r.cached(k) != nil && errors.Is(err, errNotFound) { // the code lets the caller try again, because the app may restart
			err = status.Error(codes.Unavailable, err.Error())
		}
		return nil, err
	}
}

// cached returns nil for an app that was never found. The result may be expired or empty.
func (r *local) cached(k key) *sidecars {
	v, _ := r.cache.Load(k)
	s, _ := v.(*sidecars)
	return s
}

// store caches s, and returns it.
func (r *local) store(k key, s *sidecars) *sidecars {
	r.writing.Lock()
	defer r.writing.Unlock()
	r.replace(k, s)
	return s
}

// edit changes a copy of the cached sidecars of an app, and caches that.
func (r *local) edit(k key, change func([]Sidecar) []Sidecar) {
	r.writing.Lock()
	defer r.writing.Unlock()
	if s := r.cached(k); s != nil {
		r.replace(k, &sidecars{found: change(slices.Clone(s.found)), expires: s.expires, byMulticast: s.byMulticast})
	}
}

// replace keeps the order and the turn. Otherwise, all calls of an app that seldom calls could go to the same sidecar.
// The caller holds writing.
func (r *local) replace(k key, s *sidecars) {
	if s.byMulticast {
		slices.SortFunc(s.found, func(a, b Sidecar) int { return cmp.Compare(a.Address, b.Address) })
		s.found = slices.Compact(s.found)
	}
	if before := r.cached(k); before != nil {
		s.turn.Store(before.turn.Load())
	}
	r.cache.Store(k, s)
}

// registered returns the sidecars of the app in the registry: those in the namespace,
// or else all. Outside Kubernetes a namespace does not hide an app.
func (r *local) registered(k key) ([]Sidecar, error) {
	if r.dir == "" {
		return nil, nil
	}
	all, err := instances.Find(r.dir, k.appID)
	var same, other []Sidecar
	for _, i := range all {
		s := Sidecar{Address: i.Address, Secret: i.Secret}
		if cmp.Or(i.Namespace, "default") == cmp.Or(k.namespace, "default") {
			same = append(same, s)
		} else {
			other = append(other, s)
		}
	}
	if len(same) == 0 {
		same = other
	}
	return same, err
}

// Invalidate implements Invalidator.
func (r *local) Invalidate(appID, namespace, address string) {
	r.edit(key{namespace, appID}, func(found []Sidecar) []Sidecar {
		return slices.DeleteFunc(found, func(s Sidecar) bool { return s.Address == address })
	})
}

// Close implements io.Closer.
func (r *local) Close() error {
	if r.announcer == nil {
		return nil
	}
	return r.announcer.Close()
}
