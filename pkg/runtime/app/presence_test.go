package app

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// proxiedApp is an app behind a proxy that holds each connection for a while, and drops it if the app is still stopped.
type proxiedApp struct {
	*Channel
	stopped             atomic.Bool
	probes, calls, lost atomic.Int32
}

// behindProxy returns an app that responds to probes with a status and headers, or closes their connections.
func behindProxy(t *testing.T, probeResponse string) *proxiedApp {
	t.Helper()
	a := new(proxiedApp)
	serve := func(conn net.Conn) {
		defer conn.Close()
		req, err := http.ReadRequest(bufio.NewReader(conn))
		if err != nil {
			return
		}
		_, _ = io.Copy(io.Discard, req.Body)
		if a.stopped.Load() {
			time.Sleep(7 * time.Second)
		}
		response := ""
		switch isCall := req.Method == http.MethodPost; {
		case isCall && a.stopped.Load():
			a.lost.Add(1)
		case isCall:
			a.calls.Add(1)
			response = "200 OK"
		case !a.stopped.Load():
			a.probes.Add(1)
			response = probeResponse
		}
		if response != "" {
			_, _ = io.WriteString(conn, "HTTP/1.1 "+response+"\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
		}
	}
	a.Channel = channelTo(t, "127.0.0.1:8080", Options{MayBeProxied: true, Dial: func(context.Context) (net.Conn, error) {
		conn, server := net.Pipe()
		go serve(server)
		return conn, nil
	}})
	return a
}

func TestCallsWaitForAnAppBehindAProxyThatHoldsConnections(t *testing.T) {
	for response, probedAlways := range map[string]bool{
		"417 Failed": true, "400 Bad\r\nServer: Kestrel": true, "404 Not Found": false, "": false,
		"417 Failed\r\nServer: aiohttp": false, "417 Failed\r\nContent-Type: text/html": false,
	} {
		synctest.Test(t, func(t *testing.T) {
			a := behindProxy(t, response)
			call := func() {
				_, err := post(t.Context(), a.Channel, "job")
				assert.NoError(t, err, response)
			}
			call()
			a.probes.Store(0)
			call()
			require.Equal(t, probedAlways, a.probes.Load() > 0, response)

			a.stopped.Store(true)
			if !probedAlways {
				_, err := post(t.Context(), a.Channel, "job")
				require.False(t, NotSent(err), "the app may have crashed on it")
				require.EqualValues(t, 1, a.lost.Swap(0))
			}
			var calls sync.WaitGroup
			for range 30 {
				calls.Go(call)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, err := post(ctx, a.Channel, "job")
			require.True(t, NotSent(err), err)
			require.NotErrorIs(t, err, ErrNotListening, "the app may stand at a breakpoint")

			a.stopped.Store(false)
			calls.Wait()
			require.Zero(t, a.lost.Load(), response)
			require.EqualValues(t, 32, a.calls.Load(), response)
			time.Sleep(time.Minute) // the idle connections end
		})
	}
}

func TestTheAppDoesNotSeeTheProbesOfItsPresence(t *testing.T) {
	for _, protocol := range []Protocol{HTTP, H2C} {
		var calls atomic.Int32
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { calls.Add(1) }))
		server.Config.Protocols = newTransport(protocol).Protocols
		server.Start()
		c := channelTo(t, server.URL, Options{Protocol: protocol, MayBeProxied: true})
		for call, err := range callsOf(t, c) {
			require.NoError(t, err, call)
		}
		require.EqualValues(t, 2, calls.Load())
		require.False(t, c.presence.assumed.Load())
		require.NoError(t, c.Close())
		server.Close()
	}
}
