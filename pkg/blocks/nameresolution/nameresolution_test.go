package nameresolution

import (
	"context"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/nameresolution"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func init() {
	Drivers.Register("nameresolution.local", func(log *slog.Logger) Resolver {
		r := newLocal(log)
		r.browse = func(_ context.Context, appID string, _ []string, found func(string)) error {
			if address, ok := onNetwork.Load(appID); ok {
				found(address.(string))
			}
			return nil
		}
		return r
	})
	Drivers.Register("nameresolution.mdns", func(*slog.Logger) Resolver { return &network{} })
}

// network is a fake of the driver that announces a sidecar by multicast DNS.
type network struct {
	Resolver
	announced string
}

var onNetwork sync.Map // app ID to address

func (n *network) Init(_ context.Context, md contrib.Metadata) error {
	if n.announced = md.Instance.AppID; n.announced != "" {
		onNetwork.Store(n.announced, md.Instance.Address)
	}
	return nil
}

func (n *network) Close() error {
	onNetwork.Delete(n.announced)
	return nil
}

func TestLocalMulticast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		announce := func(appID string, private bool) Resolver {
			r, err := Open(t.Context(), Options{Driver: "local", Folder: dir, Private: private, Instance: contrib.Instance{AppID: appID, Address: "10.0.0.1:7"}}, telemetry.Discard())
			require.NoError(t, err)
			return r
		}
		public := announce("public", false)
		defer announce("private", true).Close()
		for _, caller := range []string{"", dir} { // without and with a home directory
			r := open(t, caller)
			require.Equal(t, "10.0.0.1:7", resolve(t, r, "", "public"))
			_, err := r.ResolveID(t.Context(), contrib.ResolveRequest{ID: "private"})
			require.ErrorIs(t, err, errNotFound)
		}
		register(t, dir, "", "public", "127.0.0.1:1", 1)
		require.Equal(t, "127.0.0.1:1", resolve(t, open(t, dir), "", "public"), "the registry comes first")
		require.NoError(t, public.Close())
		_, found := onNetwork.Load("public")
		require.False(t, found)
	})
}

func TestCallsAreSpreadOverAllReplicasThatRespond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := open(t, "")
		respond := func(delays map[string]time.Duration) {
			time.Sleep(multicastCacheTime)
			synctest.Wait() // orders the last search's read of browse before this write
			r.browse = func(_ context.Context, _ string, _ []string, found func(string)) error {
				for address, delay := range delays {
					time.AfterFunc(delay, func() { found(address) })
					time.AfterFunc(delay+searchTime/2, func() { found(address) })
				}
				return nil
			}
		}
		burst := func() map[string]int {
			seen := map[string]int{}
			for range 6 {
				seen[resolve(t, r, "", "orders")]++
			}
			synctest.Wait()
			return seen
		}
		respond(map[string]time.Duration{"a": 0, "b": gatherTime / 2, "slow": 2 * gatherTime})
		require.Equal(t, map[string]int{"a": 3, "b": 3}, burst())
		r.Invalidate("orders", "", "b")
		time.Sleep(searchTime)
		require.Equal(t, map[string]int{"a": 3, "slow": 3}, burst())

		respond(map[string]time.Duration{"a": 0, "new": 0})
		require.Equal(t, map[string]int{"a": 3, "new": 3}, burst())
		respond(nil)
		_, err := r.ResolveID(t.Context(), contrib.ResolveRequest{ID: "orders"})
		require.Equal(t, codes.Unavailable, status.Code(err), "another app may have an expired address, so the caller must try again")

		respond(map[string]time.Duration{"a": 0, "new": 0})
		began := time.Now()
		burst()
		require.Zero(t, time.Since(began), "no call waits after the known replicas have responded")
	})
}

// Settings of nameresolution.local: multicast.
func TestLocalWithoutMulticast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		announce := func(appID string, multicast bool) Resolver {
			r, err := Open(t.Context(), Options{
				Driver: "local", Folder: t.TempDir(), Configuration: map[string]any{"multicast": multicast}, Instance: contrib.Instance{AppID: appID, Address: "10.0.0.1:7"},
			}, telemetry.Discard())
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, r.Close()) })
			return r
		}
		loud, quiet := announce("loud", true), announce("quiet", false)
		_, err := loud.ResolveID(t.Context(), contrib.ResolveRequest{ID: "quiet"})
		require.ErrorIs(t, err, errNotFound)
		_, err = quiet.ResolveID(t.Context(), contrib.ResolveRequest{ID: "loud"})
		require.ErrorIs(t, err, errNotFound)
	})
}

func TestWhichAppsAreSearchedOnTheNetwork(t *testing.T) {
	multicast := map[string]any{"multicast": true}
	for name, tt := range map[string]struct {
		o               Options
		unseen, stopped bool
	}{
		"public":                 {o: Options{Driver: "local"}, unseen: true},
		"private":                {o: Options{Driver: "local", Private: true}},
		"public with multicast":  {o: Options{Driver: "local", Configuration: multicast}, unseen: true, stopped: true},
		"private with multicast": {o: Options{Driver: "local", Private: true, Configuration: multicast}, unseen: true, stopped: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			tt.o.Folder = t.TempDir()
			resolver, err := Open(t.Context(), tt.o, telemetry.Discard())
			require.NoError(t, err)
			r := resolver.(*local)
			r.browse = func(_ context.Context, _ string, _ []string, found func(string)) error {
				found("colleague:1")
				return nil
			}
			own, err := instances.Register(tt.o.Folder, instances.Instance{AppID: "stopped", PID: 1, Address: "127.0.0.1:1"})
			require.NoError(t, err)
			require.Equal(t, "127.0.0.1:1", resolve(t, r, "", "stopped"))
			require.NoError(t, own.Close())
			time.Sleep(2 * cacheTime)

			for appID, searched := range map[string]bool{"unseen": tt.unseen, "stopped": tt.stopped} {
				address, err := r.ResolveID(t.Context(), contrib.ResolveRequest{ID: appID})
				if searched {
					require.Equal(t, "colleague:1", address, "%s: %s", name, appID)
				} else {
					require.ErrorContains(t, err, "multicast to true", "%s: %s", name, appID)
				}
			}
		})
	}
}

func TestResolveReturnsTheSecret(t *testing.T) {
	dir := t.TempDir()
	r, err := instances.Register(dir, instances.Instance{AppID: "a", Address: "127.0.0.1:1", Secret: "s", PID: 1})
	require.NoError(t, err)
	defer r.Close()
	found, err := Resolve(t.Context(), open(t, dir), contrib.ResolveRequest{ID: "a"})
	require.NoError(t, err)
	require.Equal(t, Sidecar{Address: "127.0.0.1:1", Secret: "s"}, found)
}

func open(t *testing.T, dir string) *local {
	t.Helper()
	r, err := Open(t.Context(), Options{Driver: "local", Folder: dir}, telemetry.Discard())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, r.Close()) })
	return r.(*local)
}

func register(t *testing.T, dir, namespace, appID, address string, pid int) *instances.Registration {
	t.Helper()
	r, err := instances.Register(dir, instances.Instance{AppID: appID, Namespace: namespace, Address: address, PID: pid, Started: time.Now()})
	require.NoError(t, err)
	t.Cleanup(func() { _ = r.Close() })
	return r
}

func resolve(t *testing.T, r Resolver, namespace, appID string) string {
	t.Helper()
	address, err := r.ResolveID(t.Context(), contrib.ResolveRequest{ID: appID, Namespace: namespace})
	require.NoError(t, err)
	return address
}

func TestOpen(t *testing.T) {
	for _, tt := range []struct {
		name string
		o    Options
		err  string
	}{
		{"an unknown driver suggests the nearest", Options{Driver: "lokal"}, "did you mean nameresolution.local?"},
		{"local's folder is text", Options{Driver: "local", Configuration: map[string]any{"folder": 7}}, "folder is int"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, err := Open(t.Context(), tt.o, telemetry.Discard())
			require.ErrorContains(t, err, tt.err)
		})
	}
}

// Settings of nameresolution.local: folder.
func TestLocalDirectoryOfConfiguration(t *testing.T) {
	dir := t.TempDir()
	register(t, dir, "", "a", "127.0.0.1:1", 1)
	r, err := Open(t.Context(), Options{Driver: "local", Folder: t.TempDir(), Configuration: map[string]any{"folder": dir}}, telemetry.Discard())
	require.NoError(t, err)
	require.Equal(t, "127.0.0.1:1", resolve(t, r, "", "a"))
}

func TestLocalNamespaces(t *testing.T) {
	dir := t.TempDir()
	r := open(t, dir)
	register(t, dir, "", "a", "127.0.0.1:1", 1)
	register(t, dir, "prod", "a", "127.0.0.1:2", 2)
	require.Equal(t, "127.0.0.1:1", resolve(t, r, "", "a"))
	require.Equal(t, "127.0.0.1:1", resolve(t, r, "default", "a"))
	require.Equal(t, "127.0.0.1:2", resolve(t, r, "prod", "a"))
	register(t, dir, "prod", "b", "127.0.0.1:3", 3)
	require.Equal(t, "127.0.0.1:3", resolve(t, r, "", "b"), "an app in another namespace is found if there is no other")
}

func TestLocalReturnsInstancesInTurn(t *testing.T) {
	dir := t.TempDir()
	r := open(t, dir)
	register(t, dir, "", "a", "127.0.0.1:1", 1)
	register(t, dir, "", "a", "127.0.0.1:2", 2)
	now := time.Now()
	r.clock = func() time.Time { return now }
	for _, pause := range []time.Duration{0, cacheTime} {
		seen := map[string]int{}
		for range 10 {
			seen[resolve(t, r, "", "a")]++
			now = now.Add(pause)
		}
		require.Equal(t, map[string]int{"127.0.0.1:1": 5, "127.0.0.1:2": 5}, seen, "with a pause of %s", pause)
	}
}

func TestLocalCache(t *testing.T) {
	dir := t.TempDir()
	r := open(t, dir)
	now := time.Now()
	r.clock = func() time.Time { return now }

	first := register(t, dir, "", "a", "127.0.0.1:1", 1)
	require.Equal(t, "127.0.0.1:1", resolve(t, r, "", "a"))
	require.NoError(t, first.Close())
	register(t, dir, "", "a", "127.0.0.1:2", 2)
	require.Equal(t, "127.0.0.1:1", resolve(t, r, "", "a"), "within the second")
	now = now.Add(cacheTime)
	require.Equal(t, "127.0.0.1:2", resolve(t, r, "", "a"), "after the second")
}

func TestLocalInvalidate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		r := open(t, dir)
		first := register(t, dir, "", "a", "127.0.0.1:1", 1)
		require.Equal(t, "127.0.0.1:1", resolve(t, r, "", "a"))
		require.NoError(t, first.Close())
		r.Invalidate("a", "", "127.0.0.1:1")
		_, err := r.ResolveID(t.Context(), contrib.ResolveRequest{ID: "a"})
		require.Equal(t, codes.Unavailable, status.Code(err), "callers try again, because the app may restart")
		require.ErrorContains(t, err, "dapr run --app-id a")

		register(t, dir, "", "a", "127.0.0.1:2", 2)
		r.Invalidate("a", "", "127.0.0.1:1")
		require.Equal(t, "127.0.0.1:2", resolve(t, r, "", "a"))

		register(t, dir, "", "a", "127.0.0.1:3", 3)
		r.Invalidate("a", "", "127.0.0.1:2")
		both := []string{resolve(t, r, "", "a"), resolve(t, r, "", "a")}
		require.ElementsMatch(t, []string{"127.0.0.1:2", "127.0.0.1:3"}, both, "the app of the only sidecar may listen again")
		r.Invalidate("a", "", "127.0.0.1:2")
		for range 3 {
			require.Equal(t, "127.0.0.1:3", resolve(t, r, "", "a"), "the others get the calls")
		}
	})
}

func TestLocalUnknownApp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := open(t, t.TempDir())
		start := time.Now()
		_, err := r.ResolveID(t.Context(), contrib.ResolveRequest{ID: "nobody"})
		require.ErrorIs(t, err, errNotFound)
		require.ErrorContains(t, err, "dapr run --app-id nobody")
		require.GreaterOrEqual(t, time.Since(start), searchTime)

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = r.ResolveID(ctx, contrib.ResolveRequest{ID: "nobody"})
		require.ErrorIs(t, err, context.Canceled)
		time.Sleep(2 * searchTime) // the search goes on without its caller
	})
}

// Ten apps start at the same time and look for each other.
func TestLocalConcurrentStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const apps = 10
		dir := t.TempDir()
		start := make(chan struct{})
		var wg sync.WaitGroup
		for i := range apps {
			wg.Go(func() {
				<-start
				r, err := Open(t.Context(), Options{Driver: "local", Folder: dir}, telemetry.Discard())
				if err != nil {
					t.Error(err)
					return
				}
				reg, err := instances.Register(dir, instances.Instance{AppID: "app" + strconv.Itoa(i), PID: i + 1, Address: "127.0.0.1:" + strconv.Itoa(1000+i)})
				if err != nil {
					t.Error(err)
					return
				}
				t.Cleanup(func() { _ = reg.Close() })
				for other := range apps {
					address, err := r.ResolveID(t.Context(), contrib.ResolveRequest{ID: "app" + strconv.Itoa(other)})
					if want := net.JoinHostPort("127.0.0.1", strconv.Itoa(1000+other)); err != nil || address != want {
						t.Errorf("app%d looks for app%d: %q, %v", i, other, address, err)
					}
				}
			})
		}
		close(start)
		wg.Wait()
	})
}
