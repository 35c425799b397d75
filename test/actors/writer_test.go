package actors

import (
	"net/http"
	"strings"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func TestATurnThatWasCutOffCannotSaveState(t *testing.T) {
	t.Parallel()
	turns, release := make(chan http.Header, 1), make(chan struct{})
	app := &cartApp{config: `{"entities":["Cart"],"drainOngoingCallTimeout":"1ms"}`, handle: func(_ http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/slow") {
			turns <- r.Header
			select {
			case <-release:
			case <-t.Context().Done():
			}
		}
	}}
	s := hostCarts(rig.NewMachine(t), app, rig.Given{})
	go func() { _, _ = s.Try("POST", carts+"a/method/slow", "") }()
	slow := rig.Next(t, turns)
	s.Call("DELETE", "/v1.0-alpha1/actors/Cart/a", "").Is(t, 204, "")

	const refusal, remove = "it could overwrite later state", `[{"operation":"delete","request":{"key":"items"}}]`
	next := callCartLater(s, "add", "")
	s.WaitMetric(`dapr_runtime_actor_pending_actor_calls{actor_type="Cart",app_id="shop"} 1`)
	s.Call("POST", carts+"a/state", remove).IsError(t, 400, "ERR_ACTOR_INSTANCE_MISSING", "")
	require.Zero(t, app.count("PUT /actors/Cart/a/method/add"), "the next turn waits for the app's response")
	close(release)
	rig.Next(t, next)

	// Work that the turn has left behind is known only by its headers.
	for _, name := range []string{"dapr-actor-turn", "tracestate"} {
		s.Call("POST", carts+"a/method/add", "").Is(t, 200, "")
		s.Call("POST", carts+"a/state", remove, "traceparent: "+slow.Get("traceparent"), name+": "+slow.Get(name)).
			IsError(t, 500, "ERR_ACTOR_STATE_TRANSACTION_SAVE", refusal)

		s.Call("POST", carts+"a/method/add", "").Is(t, 200, "")
		ctx := metadata.AppendToOutgoingContext(t.Context(), "traceparent", slow.Get("traceparent"), name, slow.Get(name))
		_, err := s.ExecuteActorStateTransaction(ctx, &runtimev1.ExecuteActorStateTransactionRequest{
			ActorType: "Cart", ActorId: "a", Operations: []*runtimev1.TransactionalActorStateOperation{{OperationType: "delete", Key: "items"}},
		})
		require.ErrorContains(t, err, refusal)
	}
	s.Call("POST", carts+"a/method/add", "").Is(t, 200, "")
	s.Call("POST", carts+"a/state", remove).Is(t, 204, "")
}

// An app ignores the tracestate beside an invalid traceparent, which an event without a trace has.
func TestEveryTurnHasItsNameInAValidTraceContext(t *testing.T) {
	t.Parallel()
	turns := make(chan http.Header, 1)
	app := &cartApp{config: `{"entities":["Cart"]}`, handle: func(_ http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/add") {
			turns <- r.Header
		}
	}}
	s := hostCarts(rig.NewMachine(t), app, rig.Given{})
	s.Call("POST", carts+"a/method/add", "", "traceparent: 00-00000000000000000000000000000000-0000000000000000-00").Is(t, 200, "")
	header := rig.Next(t, turns)
	require.Regexp(t, `^00-0*[1-9a-f]`, header.Get("traceparent"))
	require.Equal(t, "dapr-turn="+header.Get("dapr-actor-turn"), header.Get("tracestate"))
}
