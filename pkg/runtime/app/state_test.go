package app

import (
	"context"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// fakePort is the port of a watched app, in virtual time.
type fakePort struct {
	*Channel
	dialErr atomic.Pointer[error]
	dials   atomic.Int32
	hangsUp atomic.Bool
	sick    atomic.Bool
	// followed is the last state that Follow has reported.
	followed atomic.Value
}

func watchFakePort(t *testing.T, dialErr error, health *HealthOptions) *fakePort {
	t.Helper()
	p := new(fakePort)
	p.set(dialErr)
	p.Channel = channelTo(t, "127.0.0.1:8080", Options{Health: health, Dial: func(context.Context) (net.Conn, error) {
		p.dials.Add(1)
		if err := *p.dialErr.Load(); err != nil {
			return nil, err
		}
		conn, server := net.Pipe()
		if p.hangsUp.Load() {
			time.AfterFunc(time.Millisecond, func() { server.Close() })
		}
		return conn, nil
	}})
	require.NoError(t, new(Gate).Guard(p.Channel))
	if health != nil {
		p.health.probe = func(context.Context) (string, error) {
			if p.sick.Load() {
				return "", ErrUnhealthy
			}
			return "", nil
		}
	}
	go p.Follow(t.Context(), func(_ context.Context, s State) { p.followed.Store(s) })
	go func() {
		if p.WaitListening(t.Context()) == nil {
			p.Watch(t.Context(), CheckCalls)
		}
	}()
	synctest.Wait()
	return p
}

func (p *fakePort) set(dialErr error) { p.dialErr.Store(&dialErr) }

func (p *fakePort) after(d time.Duration) any {
	time.Sleep(d)
	synctest.Wait()
	return p.followed.Load()
}

func (p *fakePort) failCall(t *testing.T) {
	t.Helper()
	p.set(ErrNotListening)
	_, err := p.Invoke(t.Context(), &Request{Path: "/", Header: http.Header{}})
	require.ErrorIs(t, err, ErrNotListening)
}

func TestTheStateFollowsThePort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := watchFakePort(t, ErrNotListening, nil)
		require.Equal(t, Starting, p.after(time.Minute))
		p.set(nil)
		require.Equal(t, Up, p.after(time.Second))

		for range 3 {
			p.failCall(t)
			require.Equal(t, Up, p.after(2*time.Second), "a quick restart")
			p.set(nil)
			require.Equal(t, Up, p.after(time.Second))
		}
		p.failCall(t)
		require.Equal(t, Down, p.after(4*time.Second))
		p.set(nil)
		require.Equal(t, Up, p.after(time.Second))

		p.dials.Store(0)
		require.Equal(t, Up, p.after(time.Hour))
		require.Zero(t, p.dials.Load(), "an idle app is not probed")
	})
}

// Docker's DNS has no entry for a stopped container.
func TestAnAppWhoseNameIsGoneIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := watchFakePort(t, nil, nil)
		failLookup := func(err *net.DNSError) {
			p.set(dialError(err))
			_, failure := p.Invoke(t.Context(), &Request{Path: "/", Header: http.Header{}})
			require.ErrorIs(t, failure, ErrUnreachable)
		}
		failLookup(&net.DNSError{IsTimeout: true})
		require.Equal(t, Up, p.after(time.Minute), "a silent name server says nothing about the app")
		failLookup(&net.DNSError{IsNotFound: true})
		require.Equal(t, Down, p.after(4*time.Second))
		p.set(nil)
		require.Equal(t, Up, p.after(time.Second))
	})
}

func TestAnAppAtABreakpointStaysUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := watchFakePort(t, nil, nil)
		p.set(os.ErrDeadlineExceeded) // Its listen queue is full.
		p.NoteRestart()
		p.NoteProcess(t.Context())
		require.Equal(t, Up, p.after(time.Minute))
	})
}

func TestAnAppBehindAProxyThatHangsUpIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := watchFakePort(t, nil, nil)
		p.hangsUp.Store(true)
		p.awayBehindProxy.Store(true)
		p.NoteRestart()
		require.Equal(t, Down, p.after(4*time.Second))
		p.hangsUp.Store(false)
		require.Equal(t, Up, p.after(time.Second))
	})
}

func TestANewProcessIsDownUntilItListens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := watchFakePort(t, nil, nil)
		p.NoteProcess(t.Context())
		require.Equal(t, Up, p.after(0))
		p.set(ErrNotListening)
		p.NoteProcess(t.Context())
		require.Equal(t, Down, p.after(0))
		p.set(nil)
		require.Equal(t, Up, p.after(time.Second))
	})
}

func TestAPlannedStopIsNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := watchFakePort(t, nil, nil)
		p.gate.SetClosed(true)
		p.failCall(t)
		require.Equal(t, Draining, p.after(time.Minute))
		p.gate.SetClosed(false)
		require.Equal(t, Up, p.after(2*time.Second))
		require.Equal(t, Down, p.after(2*time.Second))
	})
}

func TestTheStateFollowsTheHealthChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := watchFakePort(t, ErrNotListening, new(HealthOptions))
		p.sick.Store(true)
		p.set(nil)
		require.Equal(t, Unhealthy, p.after(time.Second))
		p.sick.Store(false)
		require.Equal(t, Up, p.after(5*time.Second))
		p.sick.Store(true)
		require.Equal(t, Up, p.after(10*time.Second))
		require.Equal(t, Unhealthy, p.after(5*time.Second))
	})
}
