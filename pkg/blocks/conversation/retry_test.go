package conversation_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestTheAppLearnsWhenToTryAgain(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		status     int
		sent, want string
		wantStatus int
		wantCode   codes.Code
	}{
		{429, "20", "20", 429, codes.ResourceExhausted},
		{429, "0.2", "1", 429, codes.ResourceExhausted},
		{429, "Fri, 31 Dec 2100 23:59:59 GMT", "86400", 429, codes.ResourceExhausted},
		{429, "Fri, 31 Dec 1999 23:59:59 GMT", "", 429, codes.ResourceExhausted},
		{429, "NaN", "", 429, codes.ResourceExhausted},
		{503, "5", "5", 500, codes.Internal},
		{503, "soon", "", 500, codes.Internal},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", tt.sent)
			w.WriteHeader(tt.status)
		}))
		t.Cleanup(server.Close)
		b := openModel(t, models(server.URL)["openai"])
		res, err := http.Post(serveHTTP(t, b)+"/v1.0-alpha2/conversation/model/converse", "application/json", strings.NewReader(only(user("hello"))))
		require.NoError(t, err)
		res.Body.Close()
		require.Equal(t, tt.wantStatus, res.StatusCode)
		require.Equal(t, tt.want, res.Header.Get("Retry-After"))

		_, err = serveGRPC(t, b).ConverseAlpha1(t.Context(), &runtimev1.ConversationRequest{Name: "model", Inputs: []*runtimev1.ConversationInput{{Content: "hello"}}})
		require.Equal(t, tt.wantCode, status.Code(err))
		var got time.Duration
		for _, detail := range status.Convert(err).Details() {
			if info, ok := detail.(*errdetails.RetryInfo); ok {
				got = info.GetRetryDelay().AsDuration()
			}
		}
		want, _ := time.ParseDuration(tt.want + "s")
		require.Equal(t, want, got)
	}
}
