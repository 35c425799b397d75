package actors

import (
	"net/http"
	"strings"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/test/rig"
)

func TestATurnThatWasCutOffCannotSaveState(t *testing.T) {
	t.Parallel()
	turns := make(chan http.Header, 1)
	app := &cartApp{config: `{"entities":["Cart"],"drainOngoingCallTimeout":"1ms"}`, handle: func(_ http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/slow") {
			turns <- r.Header
			<-r.Context().Done()
		}
	}}
	s := hostCarts(rig.NewMachine(t), app, rig.Given{})
	go func() { _, _ = s.Try("POST", carts+"a/method/slow", "") }()
	slow := rig.Next(t, turns)
	s.Call("DELETE", "/v1.0-alpha1/actors/Cart/a", "").Is(t, 204, "")

	const refusal, remove = "a turn that was cancelled", `[{"operation":"delete","request":{"key":"items"}}]`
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
