package admission_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/common/expfmt"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

func TestHoldRefusesOnlyRequestsWithoutAnEffect(t *testing.T) {
	load := admission.NewLoad(256<<20, nil)
	var usage memory.Usage
	load.Memory().Measure = func() memory.Usage { return usage }
	request := load.NewRequest(t.Context())
	admission.AddBody(request, int(2*load.Share(memory.Calls)))
	hold := func(ctx context.Context) error {
		_, err := admission.Hold(ctx, "the app", "add replicas")
		return err
	}
	require.NoError(t, hold(request), "most of the memory is free")
	usage.Live = 128 << 20
	require.ErrorContains(t, hold(request), "wait for the app: add replicas")
	require.NoError(t, hold(t.Context()), "stored work")
	admission.Begin(request)
	require.NoError(t, hold(request))
}

func TestLargeResultsWaitOnlyWhileMemoryIsInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		load := admission.NewLoad(256<<20, nil)
		var usage memory.Usage
		load.Memory().Measure = func() memory.Usage { return usage }
		open := func(name string) *outbound.Target {
			return outbound.ToComponent(&resiliency.Rules{Load: load}, resource.ResolvedComponent{Name: name, Type: "state.redis"}, true, nil)
		}
		store := open("orders")
		read := func() (_ *admission.Request, reads int, err error) {
			request := load.NewRequest(t.Context())
			_, err = outbound.ReadWhole(request, store, func(int) int { return 8 << 20 }, func() (int, error) {
				reads++
				return 0, nil
			})
			return request, reads, err
		}
		for range 3 {
			request, reads, err := read()
			require.NoError(t, err)
			defer request.Close()
			require.Equal(t, 1, reads)
		}

		usage = memory.Usage{Allocated: 130 << 20, Live: 130 << 20}
		first, _, err := read()
		require.NoError(t, err, "a result may exceed the share")
		time.AfterFunc(time.Second, first.Close)
		_, reads, err := read()
		require.NoError(t, err)
		require.Equal(t, 2, reads, "the result was not kept during the wait")

		began := time.Now()
		_, _, err = read()
		require.ErrorIs(t, err, admission.ErrBusy)
		require.Equal(t, admission.MaxWait, time.Since(began))

		store = open("catalog")
		_, reads, err = read()
		require.NoError(t, err, "each component has its own line")
		require.Equal(t, 1, reads)
	})
}

func TestWaitingBodyGoesOnWhenMemoryIsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		load, began := admission.NewLoad(256<<20, nil), time.Now()
		load.Memory().Measure = func() (usage memory.Usage) {
			if time.Since(began) < 62*time.Second {
				usage.Allocated = 120 << 20
			}
			return usage
		}
		receive := func(component string) time.Duration {
			load.Queue(component)
			kind := load.KindOf("InvokeBinding", component)
			require.NoError(t, admission.Receive(load.NewRequest(t.Context()), memory.Requests, kind, 20<<20, func() int64 { return 20 << 20 }))
			return time.Since(began)
		}
		require.Zero(t, receive("hanging"))
		require.Zero(t, receive("mail"), "each component has its own line")
		require.Equal(t, 62*time.Second, receive("hanging"), "most of the memory was free, so it was not refused")
	})
}

func TestHangingComponentsLeaveAPartOfTheShare(t *testing.T) {
	load := admission.NewLoad(256<<20, nil)
	load.Memory().Measure = func() memory.Usage { return memory.Usage{Allocated: 130 << 20, Live: 130 << 20} }
	atOnce, cancel := context.WithCancel(t.Context())
	cancel()
	var uploads []int
	for _, component := range []string{"a", "b", "c", "d", "e", "f"} {
		n := 0
		for admission.Receive(load.NewRequest(atOnce), memory.Requests, component, 1<<20, func() int64 { return 1 << 20 }) == nil {
			n++
		}
		uploads = append(uploads, n)
	}
	require.Equal(t, []int{12, 4, 4, 4, 2, 1}, uploads, "the share is 12.8 MiB")
}

func TestWaitsAndRefusalsForMemoryAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		load := admission.NewLoad(256<<20, nil)
		load.Memory().Measure = func() memory.Usage { return memory.Usage{Allocated: 130 << 20, Live: 130 << 20} }
		upload := func(ctx context.Context) {
			request := load.NewRequest(ctx)
			if err := admission.Receive(request, memory.Requests, "the archive", 20<<20, func() int64 { return 20 << 20 }); err != nil {
				request.End(err)
			}
		}
		requireReport := func(text string, metrics ...string) {
			t.Helper()
			synctest.Wait()
			found := load.Symptoms(t.Context())
			require.Len(t, found, 1)
			require.Equal(t, symptom.Subject{Kind: symptom.Saturated, Name: symptom.Memory}, found[0].Subject)
			require.Regexp(t, text+".* the archive", found[0].Error)
			for _, metric := range metrics {
				name, value, _ := strings.Cut(metric, " ")
				got, err := testutil.CollectAndFormat(load, expfmt.TypeTextPlain, "dapr_component_calls_"+name)
				require.NoError(t, err)
				require.Contains(t, string(got), `{component="(memory)"} `+value+"\n")
			}
		}
		upload(t.Context())
		require.Zero(t, testutil.CollectAndCount(load), "nothing has waited")

		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		go upload(impatient)
		go upload(t.Context())
		time.Sleep(symptom.Patience)
		requireReport("work is late", "waiting 1", "refused_total 0")
		time.Sleep(admission.MaxWait - symptom.Patience)
		requireReport("requests are refused", "waiting 0", "refused_total 1", "waited_seconds_total 61")
		time.Sleep(2 * time.Minute)
		require.Empty(t, load.Symptoms(t.Context()))
	})
}
