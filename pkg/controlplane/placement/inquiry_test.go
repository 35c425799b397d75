package placement

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
)

// handOver is the simulated time in which placement must act on an alarm. A call needs up to 8 seconds to fail, the
// alarm 1, and the drain 2.
const handOver = 9 * time.Second

// faults holds the injected network faults, by the names of sidecars. Names have one letter.
type faults struct {
	store, scheduler string
	// cuts has pairs such as "ab", which means that a cannot reach b.
	cuts string
	// idle sidecars raise no alarms, and busy ones respond late.
	idle, busy string
}

// network has simulated sidecars that probe.
type network struct {
	t *testing.T
	d *directory

	mu     sync.Mutex
	faults faults
	checks int
}

func simulate(t *testing.T, name string, test func(*network)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := &network{t: t, d: leading(0)}
			n.d.hostTimeout = 100 * time.Hour // these sidecars send no heartbeats
			defer time.Sleep(time.Minute)     // so that the probes end
			defer n.d.resign(nil)
			test(n)
		})
	})
}

func (n *network) set(f faults) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults = f
}

func (n *network) checked() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.checks
}

// replicas starts a host of the type Cart for each letter.
func (n *network) replicas(names string) {
	for _, name := range names {
		n.start(string(name), "carts", newStanding(0), "Cart")
	}
	synctest.Wait()
}

func (n *network) start(name, app string, s *standing, types ...string) *member {
	m, err := n.d.connect(&placementapi.Hello{})
	require.NoError(n.t, err)
	m.standing = s
	h := newHost("shop", app, types...)
	h.Name = name
	require.NoError(n.t, n.d.receive(m, h, nil))
	send := func(h *placementv1.Host) { assert.NoError(n.t, n.d.receive(m, h, nil)) }
	go func() {
		for calls := time.Tick(2 * time.Second); ; {
			select {
			case <-m.ended:
				return
			case <-calls:
				if f, now := n.probe(name, placementapi.AllParts, strings.Split("abcde", "")); s != nil && f.Failed() && !strings.Contains(now.idle, name) {
					send(f.Message())
				}
			case o := <-m.orders:
				switch o.GetOperation() {
				case placementapi.Update, placementapi.Change:
					send(&placementv1.Host{Operation: placementv1.HostOperation_UPDATE, Version: new(o.GetVersion())})
				case placementapi.CheckOrder:
					assert.NotNil(n.t, s, "a sidecar gets a check that it has not offered to take")
					go func() { send(n.respond(name, o).Message()) }()
				}
			}
		}
	}()
	return m
}

func (n *network) probe(name string, parts placementapi.Parts, peers []string) (f placementapi.Finding, now faults) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if strings.Contains(n.faults.store, name) {
		f.Lacks |= parts & placementapi.PartStore
	}
	if strings.Contains(n.faults.scheduler, name) {
		f.Lacks |= parts & placementapi.PartScheduler
	}
	for _, peer := range peers {
		if peer != name && (strings.Contains(n.faults.cuts, name+peer) || strings.Contains(n.faults.busy, peer)) {
			f.Unreached = append(f.Unreached, peer)
		}
	}
	return f, n.faults
}

func (n *network) respond(name string, order *placementv1.PlacementOrder) placementapi.Finding {
	check, err := placementapi.ReadCheck(order)
	assert.NoError(n.t, err)
	var peers []string
	for _, p := range check.Peers {
		peers = append(peers, p.Address)
	}
	f, now := n.probe(name, check.Parts, peers)
	n.mu.Lock()
	n.checks++
	n.mu.Unlock()
	f.Number = check.Number
	if f.Failed() {
		f.Took = placementapi.ProbeLimit
	}
	if strings.Contains(now.busy, name) {
		time.Sleep(placementapi.ProbeLimit)
	}
	time.Sleep(f.Took)
	return f
}

// table returns the hosts of a type, and the version of the tables.
func (n *network) table(actorType string) (string, uint64) {
	synctest.Wait()
	n.d.mu.Lock()
	defer n.d.mu.Unlock()
	ns := n.d.namespaces["shop"]
	return strings.Join(slices.Sorted(maps.Keys(ns.tables[actorType].GetLoadMap())), ""), ns.version
}

// expect waits, and then requires the hosts of Cart.
func (n *network) expect(wait time.Duration, want string) {
	n.t.Helper()
	time.Sleep(wait)
	hosts, _ := n.table("Cart")
	require.Equal(n.t, want, hosts)
}

// still requires that the tables do not change while f runs, nor in the next minute.
func (n *network) still(f func()) {
	n.t.Helper()
	_, before := n.table("Cart")
	f()
	time.Sleep(time.Minute)
	hosts, after := n.table("Cart")
	require.Equal(n.t, before, after, "the tables have changed, and now have %s", hosts)
}

func TestWhoKeepsTheActors(t *testing.T) {
	for name, c := range map[string]struct {
		replicas string
		faults   faults
		want     string
	}{
		"store":                            {"abc", faults{store: "a"}, "bc"},
		"scheduler":                        {"abc", faults{scheduler: "ab"}, "c"},
		"single replica":                   {"a", faults{store: "a"}, "a"},
		"store down for all":               {"abc", faults{store: "abc"}, "abc"},
		"store down, and only one notices": {"abc", faults{store: "abc", idle: "bc"}, "abc"},
		"each lacks another part":          {"ab", faults{store: "a", scheduler: "b", idle: "b"}, "ab"},
		"one lacks more than the other":    {"ab", faults{store: "a", scheduler: "ab"}, "b"},
		"nobody reaches one":               {"abc", faults{cuts: "ba ca", idle: "ac"}, "bc"},
		"one reaches nobody":               {"abc", faults{cuts: "ab ac"}, "bc"},
		"one way":                          {"ab", faults{cuts: "ba"}, "b"},
		"both ways":                        {"ab", faults{cuts: "ab ba"}, "a"},
		"both ways, and a caller knows":    {"ab", faults{cuts: "ab ba xa", idle: "x"}, "b"},
		"two zones":                        {"abcde", faults{cuts: "ac ad ae bc bd be ca da ea cb db eb"}, "cde"},
		"cut off from everything":          {"ab", faults{store: "a", scheduler: "a", cuts: "ab ba"}, "b"},
		"only another app complains":       {"ab", faults{cuts: "xa"}, "ab"},
		"busy":                             {"abc", faults{busy: "a", store: "a"}, "abc"},
		"the only alternative is busy":     {"ab", faults{busy: "b", store: "a"}, "ab"},
	} {
		simulate(t, name, func(n *network) {
			n.start("x", "front", newStanding(0))
			n.replicas(c.replicas)
			n.still(func() {})
			require.Zero(n.t, n.checked())

			time.Sleep(2*time.Second - time.Millisecond) // the next calls fail
			n.set(c.faults)
			n.expect(handOver, c.want)
			n.still(func() {})

			n.set(faults{})
			n.expect(calm+handOver, c.replicas)
			checks := n.checked()
			n.still(func() {})
			require.Equal(n.t, checks, n.checked(), "the surveys go on")
		})
	}
}

func TestHandOverDoesNotFlap(t *testing.T) {
	simulate(t, "short cuts", func(n *network) {
		n.replicas("ab")
		n.still(func() {
			for range 10 {
				n.set(faults{store: "a"})
				time.Sleep(2500 * time.Millisecond)
				n.set(faults{})
				time.Sleep(7 * time.Second)
			}
		})
	})
	simulate(t, "one reconnects later after an outage of all", func(n *network) {
		n.replicas("ab")
		n.still(func() {
			n.set(faults{scheduler: "ab"})
			time.Sleep(time.Minute)
			n.set(faults{scheduler: "a"})
			time.Sleep(8 * time.Second)
			n.set(faults{})
		})
	})
	simulate(t, "an outage of all follows the cut", func(n *network) {
		n.replicas("ab")
		n.set(faults{store: "a"})
		n.expect(time.Minute, "b")
		n.still(func() { n.set(faults{store: "ab"}) })
	})
	simulate(t, "a link that keeps failing", func(n *network) {
		n.replicas("ab")
		_, before := n.table("Cart")
		for range 20 {
			n.set(faults{store: "a"})
			time.Sleep(15 * time.Second)
			n.set(faults{})
			time.Sleep(15 * time.Second)
		}
		_, after := n.table("Cart")
		require.LessOrEqual(n.t, after-before, uint64(5))

		n.set(faults{store: "b"})
		n.expect(2*calm+handOver, "a")
	})
	simulate(t, "a new leader", func(n *network) {
		n.set(faults{store: "a"})
		n.replicas("b")
		n.still(func() { n.start("a", "carts", newStanding(placementapi.PartStore), "Cart") })
		n.set(faults{})
		n.expect(calm+handOver, "ab")
	})
}

func TestNoTypeLosesItsLastHost(t *testing.T) {
	simulate(t, "others lack the type, or leave", func(n *network) {
		n.start("a", "carts", newStanding(0), "Cart", "Own")
		b := n.start("b", "carts", newStanding(0), "Cart")
		n.start("x", "other", newStanding(0), "Own")
		n.set(faults{store: "a"})
		n.expect(time.Minute, "b")
		own, _ := n.table("Own")
		require.Equal(n.t, "ax", own, "another app has other state")

		require.NoError(n.t, n.d.receive(b, newHost("shop", "carts"), nil))
		n.expect(0, "a")
	})
	simulate(t, "an older sidecar proves nothing", func(n *network) {
		n.replicas("a")
		n.start("b", "carts", nil, "Cart")
		n.still(func() { n.set(faults{store: "a", cuts: "ab"}) })
	})
}

// After any faults, the tables come to rest, and have a host. Their hosts reach each other and the store if one replica does.
func TestRandomFaultsComeToRest(t *testing.T) {
	for seed := range uint64(8) {
		simulate(t, fmt.Sprint(seed), func(n *network) {
			random := rand.New(rand.NewPCG(seed, 0))
			n.replicas("abcd")
			for range 2 {
				var f faults
				for _, from := range "abcd" {
					if from != 'a'+rune(seed%4) && random.IntN(4) == 0 {
						f.store += string(from)
					}
					for _, to := range "abcd" {
						if from != to && random.IntN(4) == 0 {
							f.cuts += string(from) + string(to) + " "
						}
					}
				}
				n.set(f)
				time.Sleep(2 * time.Minute)
				hosts, _ := n.table("Cart")
				require.NotEmpty(n.t, hosts, "%+v", f)
				for _, host := range strings.Split(hosts, "") {
					found, _ := n.probe(host, placementapi.AllParts, strings.Split(hosts, ""))
					require.False(n.t, found.Failed(), "%s of %s with %+v", host, hosts, f)
				}
				n.still(func() {})
			}
		})
	}
}

func TestMalformedFindingEndsTheStream(t *testing.T) {
	simulate(t, "", func(n *network) {
		m := n.start("a", "carts", newStanding(0), "Cart")
		require.ErrorContains(n.t, n.d.receive(m, &placementv1.Host{Operation: placementapi.Found}, nil), "read the finding")
		tooMany := placementapi.Finding{Unreached: make([]string, placementapi.MaxPeers+1)}
		require.ErrorContains(n.t, n.d.receive(m, tooMany.Message(), nil), "the limit is 16")
	})
}
