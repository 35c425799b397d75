package main

import (
	"context"
	"flag"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
)

var (
	activations      = flag.Int64("activations", 10_000, "the number of actors that the Activations benchmark activates in each round")
	activationRounds = flag.Int("activation-rounds", 5, "how often the Activations benchmark does that with each build")
)

// countedActivations is how many actors are activated one at a time, so that each request to the store is a round trip.
const countedActivations = 200

// distantHost is a sidecar with actors, whose Redis is serverDelay away.
type distantHost struct {
	*process
	store  *cabledStore
	lastID atomic.Int64
}

// activate calls a method of n new actors.
func (h *distantHost) activate(ctx context.Context, b *testing.B, method string, n int64, callers int) time.Duration {
	b.Helper()
	connect := connectEach(h.addr, http.StatusOK, func(buffer []byte) []byte {
		return appendPost(buffer, h.addr, "/v1.0/actors/Order/new-"+strconv.FormatInt(h.lastID.Add(1), 10)+"/method/"+method, h.body(method))
	})
	var begun atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	began := time.Now()
	for i := range callers {
		group.Go(func() error {
			call, err := connect(ctx, i)
			for err == nil && begun.Add(1) <= n {
				err = call()
			}
			return err
		})
	}
	require.NoError(b, group.Wait())
	return time.Since(began)
}

func (h *distantHost) body(method string) string {
	if method == "save" {
		return `{"data":"` + h.addr + `"}`
	}
	return order
}

// BenchmarkActivations compares the activation of actors on a distant Redis, and an actor's call, with the previous release.
// The builds take turns.
func BenchmarkActivations(b *testing.B) {
	require.Positive(b, *activationRounds, "-activation-rounds")
	withBothBuilds(b, func(ctx context.Context, runs [2]*bench) {
		var hosts [2]*distantHost
		var calls [2]subject
		for i, run := range runs {
			run.turn = 100 * time.Millisecond
			s, err := run.startServices(ctx, "activations")
			require.NoError(b, err)
			store := newCabledStore(ctx, b, run, redisStore)
			sidecar, err := run.actorHost(ctx, s, store.resources)
			require.NoError(b, err)
			store.cable.SetDelay(serverDelay)
			hosts[i] = &distantHost{process: sidecar, store: store}
			calls[i] = subject{title: "call", connect: sidecar.callActor, measured: []*process{sidecar}}
		}
		// The actors without state come first, so that their time includes what a new sidecar does only once.
		b.Run("without-state", func(b *testing.B) { compareActivations(ctx, b, hosts, "neworder") })
		b.Run("saving", func(b *testing.B) {
			compareActivations(ctx, b, hosts, "save")
			saved := *activations*int64(*activationRounds) + countedActivations
			for _, h := range hosts {
				require.EqualValues(b, saved, h.store.count(ctx, b, "*||Order||*||order"))
			}
		})
		b.Run("call", func(b *testing.B) {
			cpu, rates, err := runs[0].inTurns(ctx, calls, 1)
			require.NoError(b, err)
			reportCosts(b, "µs", 1e6/rates[0], 1e6/rates[1])
			reportCosts(b, "µs-CPU", cpu[0], cpu[1])
		})
	})
}

// compareActivations reports the time of a round, and the round trips to the store of one activation.
func compareActivations(ctx context.Context, b *testing.B, hosts [2]*distantHost, method string) {
	b.Helper()
	var took [2][]time.Duration
	for round := range *activationRounds {
		for _, i := range []int{round % 2, 1 - round%2} {
			took[i] = append(took[i], hosts[i].activate(ctx, b, method, *activations, *distantCallers))
		}
	}
	reportCosts(b, "ms", millis(median(took[0])), millis(median(took[1])))
	for i, unit := range []string{"round-trips", "round-trips-previous"} {
		before := hosts[i].store.cable.Requests()
		hosts[i].activate(ctx, b, method, countedActivations, 1)
		b.ReportMetric(float64(hosts[i].store.cable.Requests()-before)/countedActivations, unit)
	}
}
