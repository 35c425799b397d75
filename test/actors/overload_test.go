package actors

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

const overloadResources = `
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: store}
spec: {type: state.in-memory, version: v1, metadata: [{name: actorStateStore, value: "true"}]}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: archive}
spec: {type: bindings.http, version: v1, metadata: [{name: url, value: "http://127.0.0.1:%d"}]}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: events}
spec: {type: pubsub.in-memory, version: v1}
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: orders}
spec: {pubsubname: events, topic: orders, deadLetterTopic: dead, routes: {default: /orders}}
---
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: strict}
spec:
  policies:
    circuitBreakers:
      DefaultCircuitBreakerPolicy: {trip: consecutiveFailures >= 1, timeout: 1h}
    retries:
      never: {maxRetries: 0}
  targets:
    components:
      payments: {inbound: {retry: never}}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: payments}
spec: {type: pubsub.in-memory, version: v1}
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: charges}
spec: {pubsubname: payments, topic: charges, deadLetterTopic: dead, routes: {default: /charge}}
`

// The app's handlers each archive a report while the archive's queue is full. A counted failure would postpone a job or a
// reminder for an hour, make a dead letter, or open a circuit breaker. Those that also charge forbid a retry.
func TestRefusedRequestsLoseNoStoredWork(t *testing.T) {
	t.Parallel()
	var archived atomic.Int64
	release := make(chan struct{})
	archive := rig.ServeApp(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		archived.Add(1)
		select {
		case <-release:
		case <-t.Context().Done():
		}
	}))
	var sidecar atomic.Pointer[rig.Sidecar]
	send := func(size int) rig.Answer {
		response, _ := sidecar.Load().Try("POST", "/v1.0/bindings/archive", `{"operation":"post","data":"`+strings.Repeat("x", size)+`"}`)
		return response
	}
	var statuses sync.Map // of each handler's last request
	var charges atomic.Int64
	app := rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/dapr/config":
			io.WriteString(w, `{"entities":["Cart"]}`)
		case r.URL.Path == "/dapr/subscribe":
			io.WriteString(w, `[]`)
		case r.Method == "POST" || r.Method == "PUT":
			code := send(60_000).Status
			statuses.Store(r.URL.Path, code)
			if strings.Contains(r.URL.Path, "charge") {
				charges.Add(1)
			}
			if code != http.StatusOK && code != http.StatusNoContent {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}
	}))
	s := rig.NewMachine(t).Start("shop", rig.Given{Program: rig.PlainDaprd, AppPort: app, Resources: fmt.Sprintf(overloadResources, archive), Env: []string{"GOMEMLIMIT=128MiB"}})
	sidecar.Store(s)
	s.WaitFor("/v1.0/healthz")
	for i := range 80 { // Nothing is refused while most of the memory is free.
		_, err := s.SaveState(t.Context(), &runtimev1.SaveStateRequest{StoreName: "store", States: []*commonv1.StateItem{{Key: strconv.Itoa(i), Value: make([]byte, 1<<20)}}})
		require.NoError(t, err)
	}
	held := make(chan rig.Answer, 1000)
	for sent := int64(1); len(held) == 0; sent++ {
		require.Less(t, sent, int64(cap(held)))
		go func() { held <- send(40_000) }()
		s.Await("the archive holds the request, or it is refused", func() bool { return archived.Load() == sent || len(held) > 0 })
	}
	admitted := archived.Load()

	refusal := <-held
	require.Equal(t, http.StatusTooManyRequests, refusal.Status)
	assert.Contains(t, refusal.Body, `"errorCode":"ERR_OVERLOADED"`)
	assert.Equal(t, "1", refusal.Header.Get("Retry-After"))
	_, err := s.InvokeBinding(t.Context(), &runtimev1.InvokeBindingRequest{Name: "archive", Operation: "post", Data: make([]byte, 60_000)})
	require.Equal(t, codes.ResourceExhausted, status.Code(err))
	assert.Equal(t, time.Second, status.Convert(err).Details()[0].(*errdetails.RetryInfo).GetRetryDelay().AsDuration())
	s.WaitMetric(`dapr_component_calls_refused_total{app_id="shop",component="archive"} 2`)
	assert.Contains(t, s.Call("GET", "/v1.0-alpha1/symptoms", "").Body, `"kind":"saturated","name":"archive"`)

	const (
		retriedLate = `{"dueTime":"0s","failurePolicy":{"constant":{"interval":"3600s","maxRetries":1}}}`
		dropped     = `{"dueTime":"0s","failurePolicy":{"drop":{}}}`
		notRetried  = `{"dueTime":"0s","failurePolicy":{"constant":{"interval":"1s","maxRetries":0}}}`
	)
	for name, policy := range map[string]string{"report": retriedLate, "charge1": dropped, "charge2": notRetried} {
		s.Call("POST", "/v1.0-alpha1/jobs/"+name, policy).Is(t, 204, "")
		s.Call("POST", carts+name+"/reminders/"+name, policy).Is(t, 204, "")
	}
	s.Call("POST", "/v1.0/publish/payments/charges", `{}`).Is(t, 204, "")
	s.Call("POST", carts+"b/timers/report", `{"dueTime":"0s"}`).Is(t, 204, "")
	s.Call("POST", "/v1.0/publish/events/orders", `{}`).Is(t, 204, "")
	awaitHandlers := func(want int) {
		for _, path := range []string{"/job/report", "/actors/Cart/report/method/remind/report", "/actors/Cart/b/method/timer/report", "/orders"} {
			s.Await(fmt.Sprintf("the handler of %s gets %d", path, want), func() bool {
				got, _ := statuses.Load(path)
				return got == want
			})
		}
	}
	awaitHandlers(http.StatusTooManyRequests)
	s.Await("each charge has run", func() bool { return charges.Load() >= 5 })
	require.Equal(t, admitted, archived.Load(), "a refused request has no effect")
	close(release)
	accepted := rig.Next(t, held).Status
	require.Less(t, accepted, 300)
	awaitHandlers(accepted)
	assert.Equal(t, admitted+4, archived.Load())
	for _, path := range []string{"/v1.0-alpha1/jobs/charge1", "/v1.0-alpha1/jobs/charge2", carts + "charge1/reminders/charge1", carts + "charge2/reminders/charge2"} {
		s.Await(path+" has ended", func() bool { return s.Call("GET", path, "").Status != http.StatusOK })
	}
	s.WaitLog("dead-letter topic")
	assert.EqualValues(t, 5, charges.Load(), "no charge is repeated")
}

func TestOutageRepeatsNoJobThatDropsItsFailures(t *testing.T) {
	tier.Second(t, "waits for the deadlines of requests")
	t.Parallel()
	var sidecar atomic.Pointer[rig.Sidecar]
	app := rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/job/") {
			http.NotFound(w, r)
			return
		}
		var callers sync.WaitGroup
		for i := range 8 {
			callers.Go(func() {
				ctx, cancel := context.WithTimeout(r.Context(), time.Duration(i+1)*200*time.Millisecond)
				defer cancel()
				sidecar.Load().PublishEvent(ctx, &runtimev1.PublishEventRequest{PubsubName: "events", Topic: "views"})
			})
		}
		callers.Wait()
		w.WriteHeader(http.StatusInternalServerError)
	}))
	address := servers.Redis(t)
	s := rig.NewMachine(t).Start("shop", rig.Given{Program: rig.PlainDaprd, AppPort: app, Resources: `
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: events}
spec: {type: pubsub.redis, version: v1, metadata: [{name: redisHost, value: "` + address + `"}, {name: poolSize, value: "1"}]}
`})
	sidecar.Store(s)
	s.WaitFor("/v1.0/healthz")
	admin := redis.NewClient(&redis.Options{Addr: address})
	defer admin.Close()
	require.NoError(t, admin.ClientPause(t.Context(), time.Hour).Err())

	s.Call("POST", "/v1.0-alpha1/jobs/charge", `{"dueTime":"0s","failurePolicy":{"drop":{}}}`).Is(t, 204, "")
	s.WaitLog("has failed")
	require.NotContains(t, s.Log(), "during an overload")
	s.Call("POST", "/v1.0-alpha1/jobs/report", `{"dueTime":"0s"}`).Is(t, 204, "")
	s.WaitLog("during an overload")
}
