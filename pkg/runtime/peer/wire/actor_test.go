package wire

import (
	"net/http"
	"testing"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

func TestActorRequest(t *testing.T) {
	encoded := *ActorRequest(0, Actor{Type: "cart", ID: "é"}, &app.Request{Verb: "PUT", Path: "add", Header: http.Header{"A": {"b"}}, Data: []byte("tea")})
	var m internalsv1.InternalInvokeRequest
	require.NoError(t, proto.Unmarshal(encoded, &m))
	require.Equal(t, "cart", m.GetActor().GetActorType())
	require.Equal(t, "é", m.GetActor().GetActorId())
	require.Equal(t, "add", m.GetMessage().GetMethod())
	require.Equal(t, "tea", string(m.GetMessage().GetData().GetValue()))

	_, _, err := ParseActorRequest(string(*Request(0, &app.Request{Path: "add"}, false)))
	require.ErrorContains(t, err, "it names no actor")
}

func FuzzParseActorRequest(f *testing.F) {
	f.Add(*ActorRequest(0, Actor{Type: "cart", ID: "1"}, &app.Request{Path: "add", Data: []byte("tea")}))
	f.Fuzz(func(t *testing.T, message []byte) {
		actor, r, err := ParseActorRequest(string(message))
		if err != nil {
			return
		}
		again, _, err := ParseActorRequest(string(*ActorRequest(0, actor, r)))
		require.NoError(t, err)
		require.Equal(t, actor, again)
	})
}
