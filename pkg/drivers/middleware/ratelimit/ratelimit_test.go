package ratelimit

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/middleware"
	"github.com/stretchr/testify/require"
)

func TestLimiter(t *testing.T) {
	l := newLimiter(2)
	now := time.Now()
	take := func(name string) bool {
		_, ok := l.take(name, now)
		return ok
	}
	require.True(t, take("a"))
	require.True(t, take("a"))
	require.False(t, take("a"))
	require.True(t, take("b"), "each name has its own limit")
	now = now.Add(500 * time.Millisecond)
	require.True(t, take("a"))
	require.False(t, take("a"))
	now = now.Add(600 * time.Millisecond)
	require.True(t, take("a"))
	require.False(t, take("a"), "a bucket that is in use is not forgotten")
	now = now.Add(time.Hour)
	require.True(t, take("c"))
	now = now.Add(time.Hour)
	require.True(t, take("d"))
	require.LessOrEqual(t, len(l.recent)+len(l.old), 2, "full buckets are forgotten")
}

func TestManyCallers(t *testing.T) {
	l := newLimiter(0.001)
	now := time.Now()
	refused := 0
	for i := range maxBuckets + 10 {
		if _, ok := l.take(strconv.Itoa(i), now); !ok {
			refused++
		}
	}
	require.Equal(t, 9, refused, "the last ones share a bucket")
	require.LessOrEqual(t, len(l.recent), maxBuckets+1)
}

func TestCaller(t *testing.T) {
	for _, tt := range []struct{ forwarded, real, remote, want string }{
		{"", "", "10.0.0.1:80", "10.0.0.1"},
		{"", "", "[2001:db8::1]:80", "2001:db8::"},
		{"1.1.1.1, 2.2.2.2", "3.3.3.3", "10.0.0.1:80", "2.2.2.2"},
		{"", "3.3.3.3", "10.0.0.1:80", "3.3.3.3"},
		{"2001:db8::5%eth0", "", "", "2001:db8::"},
		{"", "", "@", "@"}, // a unix domain socket
	} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.RemoteAddr = tt.remote
		r.Header.Set("X-Forwarded-For", tt.forwarded)
		r.Header.Set("X-Real-Ip", tt.real)
		require.Equal(t, tt.want, caller(r))
	}
}

func TestSettings(t *testing.T) {
	open := func(value string) error {
		_, err := New(nil).GetHandler(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: map[string]string{"maxrequestspersecond": value}}})
		return err
	}
	require.NoError(t, open(""))
	require.NoError(t, open("42.5"))
	for _, wrong := range []string{"0", "-1", "NaN", "Inf", "ten"} {
		require.ErrorContains(t, open(wrong), `maxRequestsPerSecond is "`+wrong+`": use a number greater than 0`)
	}
}

// Settings of middleware.http.ratelimit: maxRequestsPerSecond.
func TestTheRateLimitsRequests(t *testing.T) {
	for rate, want := range map[string]int{"1e-12": 1, "0.0001": 1, "1e9": 5} {
		wrap, err := New(nil).GetHandler(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: map[string]string{"maxRequestsPerSecond": rate}}})
		require.NoError(t, err)
		passed := 0
		handler := wrap(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { passed++ }))
		for range 5 {
			handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil))
		}
		require.Equal(t, want, passed, rate)
	}
	require.Positive(t, newLimiter(1e-12).refill)
}
