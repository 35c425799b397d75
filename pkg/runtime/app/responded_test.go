package app

import (
	"context"
	"io"
	"strings"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestAnsweredTellsAStatusFromALostConnection(t *testing.T) {
	type request = runtimev1.BindingEventRequest
	renamed := NewRenamed[*request, runtimev1.BindingEventResponse]("/no.Such/Method", runtimev1.AppCallback_OnBindingEvent_FullMethodName)
	for name, call := range map[string]func(*Channel, *request) (*runtimev1.BindingEventResponse, error){
		"Callback": func(c *Channel, in *request) (*runtimev1.BindingEventResponse, error) {
			return Callback(t.Context(), c, runtimev1.AppCallbackClient.OnBindingEvent, in)
		},
		"Renamed": func(c *Channel, in *request) (*runtimev1.BindingEventResponse, error) {
			return renamed.Call(t.Context(), c, in)
		},
	} {
		for behaviour, want := range map[string]bool{"fail": true, "header, fail": true, "die": false, "header, die": false} {
			address := serveGRPC(t, func(s *grpc.Server) {
				runtimev1.RegisterAppCallbackServer(s, &callback{onBinding: func(ctx context.Context, _ *request) (*runtimev1.BindingEventResponse, error) {
					if strings.HasPrefix(behaviour, "header") {
						assert.NoError(t, grpc.SendHeader(ctx, nil))
					}
					if strings.HasSuffix(behaviour, "die") {
						go s.Stop()
						<-t.Context().Done()
					}
					return nil, status.Error(codes.Unavailable, "no database")
				}})
			})
			_, err := call(channelTo(t, address, Options{Protocol: GRPC}), &request{})
			require.Equal(t, codes.Unavailable, status.Code(err), "%s: %s: %v", name, behaviour, err)
			assert.Equal(t, want, Answered(err), "%s: %s: %v", name, behaviour, err)
			assert.Equal(t, want, status.Convert(err).Message() == "no database", "%s: %s: %v", name, behaviour, err)
		}
	}
}

func TestAnsweredTellsALongResponseFromOneThatIsCutOff(t *testing.T) {
	long := &Response{Body: io.NopCloser(strings.NewReader(strings.Repeat("x", 64<<20+1)))}
	assert.True(t, Answered(long.Discard()))

	body, app := io.Pipe()
	app.CloseWithError(io.ErrUnexpectedEOF)
	err := (&Response{Body: body}).Discard()
	require.Error(t, err)
	assert.False(t, Answered(err))
}
