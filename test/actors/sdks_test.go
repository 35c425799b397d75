package actors

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func TestWhatClientsOfDaprSendAndExpect(t *testing.T) {
	t.Parallel()
	app := &cartApp{config: cartTypes, handle: func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header.Get("Dapr-Api-Call"), ",", r.Header.Get("X-Dapr-Remote"))
	}}
	m := rig.NewMachine(t)
	s, web := hostCarts(m, app, rig.Given{}), m.Start("web", rig.Given{})

	t.Run("headers", func(t *testing.T) {
		s.Call("POST", carts+"a/method/add", "", "X-Dapr-Remote: true").Is(t, 200, "true,")
		web.Call("POST", carts+"a/method/add", "").Is(t, 200, "true,true")
	})

	t.Run("unknown type", func(t *testing.T) {
		t.Parallel()
		_, err := web.InvokeActor(t.Context(), &runtimev1.InvokeActorRequest{ActorType: "Order", ActorId: "a", Method: "add"})
		require.Equal(t, codes.FailedPrecondition, status.Code(err))
	})

	t.Run("unknown operation", func(t *testing.T) {
		s.Call("POST", carts+"a/method/add", "").Is(t, 200, "true,")
		_, err := s.ExecuteActorStateTransaction(t.Context(), &runtimev1.ExecuteActorStateTransactionRequest{
			ActorType: "Cart", ActorId: "a", Operations: []*runtimev1.TransactionalActorStateOperation{{OperationType: "set", Key: "k"}},
		})
		require.Equal(t, codes.InvalidArgument, status.Code(err))
		require.Equal(t, "ERR_NOT_SUPPORTED_STATE_OPERATION", status.Convert(err).Details()[0].(*errdetails.ErrorInfo).GetReason())
	})

	t.Run("ids with the separator", func(t *testing.T) {
		const short, long = carts + "acme/", carts + "acme%7C%7C7/"
		save := func(key string) string { return `[{"operation":"upsert","request":{"key":"` + key + `","value":7}}]` }
		for _, actor := range []string{short, long} {
			require.Equal(t, http.StatusOK, web.Call("POST", actor+"method/add", "").Status)
		}
		s.Call("POST", long+"state", save("items")).Is(t, 204, "")
		s.Call("GET", long+"state/items", "").Is(t, 200, "7")
		s.Call("GET", short+"state/7%7C%7Citems", "").IsError(t, 400, "ERR_MALFORMED_REQUEST", "two actors would share keys")
		s.Call("POST", short+"state", save("8||items")).Is(t, 204, "")
		s.Call("GET", "/v1.0-alpha1/actors/Cart/acme/state", "").Is(t, 200, `{"state":[{"key":"8||items","value":7}]}`)

		s.Call("POST", short+"reminders/7%7C%7Cr", `{"dueTime":"1h"}`).Is(t, 204, "")
		s.Call("POST", long+"reminders/r", `{"overwrite":false}`).Is(t, 204, "")
		app.await(t, 1, "PUT /actors/Cart/acme%7C%7C7/method/remind/r")
		s.Call("GET", "/v1.0-alpha1/actors/Cart/reminders?id=acme", "").
			Is(t, 200, `{"reminders":[{"actorID":"acme","actorType":"Cart","name":"7||r","dueTime":"1h"}]}`)
	})

	t.Run("times of reminders", func(t *testing.T) {
		for given, want := range map[string]string{
			`"period":"1h","ttl":"5h"`:                      `"dueTime":"0h0m0s0ms","period":"@every 1h0m0s","ttl":"5h0m0s0ms"`,
			`"dueTime":"p1d","period":"R5/P1W"`:             `"dueTime":"24h0m0s0ms","period":"@every 168h0m0s"`,
			`"dueTime":"1h","period":"p1m"`:                 `"dueTime":"1h","period":"P1M"`,
			`"dueTime":"1h","period":"-1ms"`:                `"dueTime":"1h"`,
			`"dueTime":"1h","ttl":"2552-01-01T00:00:00Z"`:   `"dueTime":"1h","ttl":"2552-01-01T00:00:00Z"`,
			`"dueTime":"1h0m0s0ms","period":"R-1/PT1M0.5S"`: `"dueTime":"1h0m0s0ms","period":"@every 1m0.5s"`,
		} {
			s.Call("POST", carts+"b/reminders/r", "{"+given+"}").Is(t, 204, "")
			s.Call("GET", carts+"b/reminders/r", "").Is(t, 200, `{"actorID":"b","actorType":"Cart",`+want+"}")
		}
	})

	t.Run("timers of Dapr 1.19", func(t *testing.T) {
		s.Call("POST", carts+"c/timers/expired", `{"dueTime":"1h","ttl":"0h0m0s0ms"}`).Is(t, 204, "")
		s.Call("GET", carts+"c/timers", "").Is(t, 200, `{"timers":[]}`)
		s.Call("POST", carts+"c/timers/tock", `{"dueTime":"2h"}`).Is(t, 204, "")
		s.Call("POST", carts+"c/timers/tick", `{"dueTime":"1h","period":"R2/PT1S","ttl":"1m","callback":"onTick","data":[1]}`).Is(t, 204, "")
		const actor, tick = `{"actorID":"c","actorType":"Cart",`, `"dueTime":"1h","period":"R2/PT1S","ttl":"0h1m0s0ms","data":[1],"callback":"onTick"}`
		s.Call("GET", carts+"c/timers/tick", "").Is(t, 200, actor+tick)
		s.Call("GET", carts+"c/timers", "").Is(t, 200, `{"timers":[`+actor+`"name":"tick",`+tick+`,`+actor+`"name":"tock","dueTime":"2h"}]}`)
		s.Call("GET", carts+"c/timers/tack", "").IsError(t, 404, "ERR_ACTOR_TIMER_NOT_FOUND", "tack")
		web.Call("GET", carts+"c/timers", "").IsError(t, 403, "ERR_ACTOR_TIMER_NOT_OWNED", `does not host "Cart"`)
		s.Call("POST", carts+"c/reminders/r", `{"dueTime":"1h"}`).Is(t, 204, "")
		s.Call("GET", carts+"c/reminders", "").Is(t, 200, `{"reminders":[`+actor+`"name":"r","dueTime":"1h"}]}`)

		// The numbers of the fields are those in the descriptors of the SDK for Python 1.19.
		message := func(texts map[protowire.Number]string) (encoded []byte) {
			for _, number := range slices.Sorted(maps.Keys(texts)) {
				encoded = protowire.AppendString(protowire.AppendTag(encoded, number, protowire.BytesType), texts[number])
			}
			return encoded
		}
		call := func(s *rig.Sidecar, method, id string) ([]byte, error) {
			var in, out emptypb.Empty
			in.ProtoReflect().SetUnknown(message(map[protowire.Number]string{1: "Cart", 2: id, 3: "t"}))
			err := s.Conn.Invoke(t.Context(), "/dapr.proto.runtime.v1.Dapr/"+method, &in, &out)
			return out.ProtoReflect().GetUnknown(), err
		}
		s.Call("POST", carts+"d/timers/t", `{"dueTime":"1h","period":"2h","ttl":"3h","callback":"on"}`).Is(t, 204, "")
		timer := message(map[protowire.Number]string{1: "Cart", 2: "d", 3: "1h", 4: "2h", 5: "3h0m0s0ms", 6: "on"})
		got, err := call(s, "GetActorTimer", "d")
		require.NoError(t, err)
		require.Equal(t, timer, got)
		got, err = call(s, "ListActorTimers", "d")
		require.NoError(t, err)
		require.Equal(t, message(map[protowire.Number]string{1: string(message(map[protowire.Number]string{1: "t", 2: string(timer)}))}), got)
		_, err = call(web, "ListActorTimers", "d")
		require.Equal(t, codes.PermissionDenied, status.Code(err))
		_, err = call(s, "GetActorTimer", "c")
		require.Equal(t, codes.NotFound, status.Code(err))
	})

	t.Run("interval of a job", func(t *testing.T) {
		s.Call("POST", "/v1.0/jobs/j", `{"dueTime":"p1d","failurePolicy":{"constant":{"interval":"1m"}}}`).Is(t, 204, "")
		require.JSONEq(t, `{"name":"j","dueTime":"p1d","failurePolicy":{"constant":{"interval":"60s"}}}`, s.Call("GET", "/v1.0/jobs/j", "").Body)
	})
}
