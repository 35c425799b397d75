package mocks

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/cli/testops"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

// newSet returns a Set with the mocks web, rpc and mail.
func newSet(tb testing.TB) *Set {
	tb.Helper()
	s := New(time.Now, func(string, ...any) {})
	tb.Cleanup(func() { assert.NoError(tb, s.Close()) })
	for name, kind := range map[string]Kind{"web": HTTPApp, "rpc": GRPCApp, "mail": Binding} {
		_, err := s.Serve(name, kind)
		require.NoError(tb, err)
	}
	return s
}

func add(s *Set, text string) error {
	var a Answer
	if err := json.Unmarshal([]byte(text), &a); err != nil {
		return err
	}
	return s.Add(a)
}

func TestWhichAnswerApplies(t *testing.T) {
	s := newSet(t)
	for _, fields := range []string{
		`"method": "a/b", "body": "replaced"`, `"method": "/a/b", "body": "exact"`, `"method": "a/b", "verb": "put", "body": "verb"`,
		`"method": "a/b*", "body": "long"`, `"method": "a/*", "body": "short"`, `"body": "any"`,
		`"method": "a/*", "count": 2, "body": "first"`, `"method": "a/b", "count": 1, "body": [2]`,
	} {
		require.NoError(t, add(s, `{"mock": "web", `+fields+`}`))
	}
	var got []string
	for _, r := range []Request{
		{Method: "z"}, {Method: "a/b"}, {Method: "a/b"}, {Method: "a/b"}, {Method: "a/b"}, {Method: "a/b", Verb: "PUT"},
		{Method: "a/bc"}, {Method: "a/c"}, {Method: "z", delivery: true}, {Method: "a/c", delivery: true},
	} {
		r.Mock = "web"
		a, err := s.receive(&r)
		require.NoError(t, err)
		got = append(got, string(a.data))
	}
	assert.Equal(t, []string{"any", "first", "first", "[2]", "exact", "verb", "long", "short", "", "short"}, got)

	require.NoError(t, s.Clear("mail"))
	_, err := s.receive(&Request{Mock: "web"})
	require.NoError(t, err)
	require.NoError(t, s.Clear("web"))
	_, err = s.receive(&Request{Mock: "web"})
	require.ErrorContains(t, err, "dapr test mock web --method")
}

func TestWrongAnswers(t *testing.T) {
	s := newSet(t)
	for text, want := range map[string]string{
		`{"mock": "wbe"}`:                                  "the mocks are: mail, rpc, web",
		`{"mock": "web", "operation": "create"}`:           "is no binding",
		`{"mock": "mail", "method": "create"}`:             "use operation and metadata",
		`{"mock": "web", "method": "a?b=c"}`:               "has a query",
		`{"mock": "web", "count": -1}`:                     "is negative",
		`{"mock": "web", "status": 5}`:                     "the status 5",
		`{"mock": "rpc", "status": 17}`:                    "the status 17",
		`{"mock": "web", "headers": {"a": "b\r\nc: d"}}`:   "HTTP does not allow",
		`{"mock": "web", "body": 1, "bodyBase64": "AA=="}`: "give only one",
	} {
		err := add(s, text)
		require.ErrorIs(t, err, testops.ErrInvalid, text)
		require.ErrorContains(t, err, want)
	}
}

func TestLimits(t *testing.T) {
	s := newSet(t)
	for range maxAnswers {
		require.NoError(t, s.Add(Answer{Mock: "web", Count: 1}))
	}
	require.ErrorContains(t, s.Add(Answer{Mock: "web", Count: 1}), "the limit")

	content := contentOf([]byte("a" + strings.Repeat("é", testapi.MaxContent)))
	assert.True(t, content.Truncated)
	assert.Len(t, content.Body, testapi.MaxContent-1)
	for range 70 {
		_, err := s.receive(&Request{Mock: "web", Content: content})
		require.NoError(t, err)
	}
	record, err := s.Received("")
	require.NoError(t, err)
	assert.Equal(t, [2]int{64, 6}, [2]int{len(record.Items), record.Dropped})
}

func TestServersNeedTheToken(t *testing.T) {
	s := newSet(t)
	for name, kind := range map[string]Kind{"web": HTTPApp, "mail": Binding} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, fmt.Sprintf("http://127.0.0.1:%d", s.mocks[name].ports[kind]), nil)
		require.NoError(t, err)
		res, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, res.Body.Close())
		assert.Equal(t, http.StatusUnauthorized, res.StatusCode)
	}
	conn, err := grpc.NewClient(fmt.Sprintf("127.0.0.1:%d", s.mocks["rpc"].ports[GRPCApp]), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	assert.Equal(t, codes.Unauthenticated, status.Code(conn.Invoke(t.Context(), "/a.B/C", new(emptypb.Empty), new(emptypb.Empty))))
}
