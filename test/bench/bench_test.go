package main

import (
	"bufio"
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestMain lets the benchmarks start this executable as an app or a worker, with startRole.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "-role" {
		main()
		return
	}
	if len(os.Args) > 1 && os.Args[1] == emptyAppArgument {
		panic(serveEmptyApp())
	}
	m.Run()
}

func TestReadAnswer(t *testing.T) {
	for name, tt := range map[string]struct{ response, err string }{
		"length":       {"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabc", ""},
		"chunks":       {"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n", ""},
		"other status": {"HTTP/1.1 500 Internal Server Error\r\n\r\nwhy", `expected status 200, not "HTTP/1.1 500 Internal Server Error"`},
		"cut off":      {"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\na", "EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			in := bufio.NewReader(strings.NewReader(tt.response))
			err := readResponse(in, 200)
			if tt.err != "" {
				require.ErrorContains(t, err, tt.err)
				return
			}
			require.NoError(t, err)
			require.Zero(t, in.Buffered(), "the next response starts where this one ends")
		})
	}
}

func TestSend(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(bare))
	defer server.Close()
	addr := strings.TrimPrefix(server.URL, "http://")
	for _, r := range []connector{get(addr, "/"), post(addr, "/", order, 204)} {
		l, err := send(t.Context(), r, 2, 20*time.Millisecond)
		require.NoError(t, err)
		require.NotEmpty(t, l.latencies)
		require.LessOrEqual(t, l.percentile(50), l.percentile(99))
	}
	_, err := send(t.Context(), post(addr, "/", order, 200), 2, time.Millisecond)
	require.ErrorContains(t, err, "expected status 200")
}

func TestSendEvery(t *testing.T) {
	calls := 0
	count := func(context.Context, int) (func() error, error) { return func() error { calls++; return nil }, nil }
	_, err := sendEvery(t.Context(), count, 1, 50*time.Millisecond, 10*time.Millisecond)
	require.NoError(t, err)
	require.LessOrEqual(t, calls, 6)
}

func TestSplit(t *testing.T) {
	l := load{latencies: []time.Duration{20, 40}, elapsed: time.Second}.split(2)
	require.Equal(t, load{latencies: []time.Duration{10, 10, 20, 20}, elapsed: time.Second}, l)
}

func TestReverseProxy(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(app))
	defer server.Close()
	target, err := url.Parse(server.URL)
	require.NoError(t, err)
	proxy := httptest.NewServer(reverseProxy(target))
	defer proxy.Close()
	_, err = send(t.Context(), post(strings.TrimPrefix(proxy.URL, "http://"), "/neworder", order, 200), 1, time.Millisecond)
	require.NoError(t, err)
}

func TestOwnProcess(t *testing.T) {
	if _, err := os.Stat("/proc/self/stat"); err != nil {
		t.Skip("there is no /proc here")
	}
	m, err := memoryOf(os.Getpid())
	require.NoError(t, err)
	require.Greater(t, m, memory(100<<10))

	ticks, err := cpuTicks(os.Getpid())
	require.NoError(t, err)
	precise, err := cpuTime(os.Getpid())
	require.NoError(t, err)
	require.InDelta(t, ticks.Seconds(), precise.Seconds(), 0.5)

	family, err := familyCPU(os.Getppid())
	require.NoError(t, err)
	require.GreaterOrEqual(t, family, ticks)
}

func TestTable(t *testing.T) {
	var b strings.Builder
	table(&b, [][]string{{"", "p50"}, {"get", "12 µs"}})
	require.Equal(t, "|     | p50   |\n| --- | ----- |\n| get | 12 µs |\n", b.String())
}
