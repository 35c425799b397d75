package discovery_test

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/discovery"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// followed is a Question whose responses the test chooses.
type followed struct {
	*discovery.Question
	app *app.Channel

	mu      sync.Mutex
	found   bool
	err     error
	headers []http.Header
}

// follow must run in a bubble of synctest. Each request takes a millisecond.
func follow(t *testing.T) *followed {
	t.Helper()
	channel, err := app.New(app.Options{Port: 1}) // nothing calls it
	require.NoError(t, err)
	f := &followed{app: channel, found: true, Question: discovery.New(discovery.Options{App: channel, Log: telemetry.Discard()})}
	go f.Follow(t.Context(), func(_ context.Context, header http.Header) (bool, error) {
		f.mu.Lock()
		found, err := f.found, f.err
		f.headers = append(f.headers, header)
		f.mu.Unlock()
		time.Sleep(time.Millisecond)
		return found, err
	})
	require.Equal(t, 1, f.requestsIn(time.Hour), "an app that runs on is asked once")
	return f
}

// restart makes the app restart, and respond so from then on.
func (f *followed) restart(found bool, err error) {
	f.respond(found, err)
	f.app.NoteRestart()
}

func (f *followed) respond(found bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.found, f.err = found, err
}

// requestsIn lets the time pass, and returns the number of requests since its last call.
func (f *followed) requestsIn(d time.Duration) int { return len(f.headersIn(d)) }

func (f *followed) headersIn(d time.Duration) []http.Header {
	time.Sleep(d)
	f.mu.Lock()
	defer f.mu.Unlock()
	headers := f.headers
	f.headers = nil
	return headers
}

func TestWhichResultsAreAskedForAgain(t *testing.T) {
	for name, c := range map[string]struct {
		found bool
		err   error
		// The bounds are for the number of requests in the first minute, and in the second hour.
		first, later [2]int
	}{
		"a list":      {found: true, first: [2]int{1, 1}},
		"a refusal":   {err: discovery.RefusalOf(http.StatusUnauthorized), first: [2]int{1, 1}},
		"no route":    {first: [2]int{5, 20}},
		"a failure":   {err: errors.New("the status is 503"), first: [2]int{5, 20}, later: [2]int{100, 150}},
		"unreachable": {err: app.ErrNotListening, first: [2]int{60, 120}, later: [2]int{3500, 3600}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := follow(t)
				f.restart(c.found, c.err)
				first := f.requestsIn(time.Minute)
				f.requestsIn(time.Hour)
				later := f.requestsIn(time.Hour)
				assert.True(t, c.first[0] <= first && first <= c.first[1], "%d requests in the first minute", first)
				assert.True(t, c.later[0] <= later && later <= c.later[1], "%d requests in a later hour", later)
				f.respond(true, nil)
				time.Sleep(time.Minute)
			})
		})
	}
}

func TestOnlyARestartMakesACallWaitForTheQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := follow(t)
		require.NoError(t, f.RefreshIfRestarted(t.Context()))
		require.Zero(t, f.requestsIn(time.Second))

		f.restart(false, app.ErrNotListening)
		for range 2 {
			require.ErrorIs(t, f.RefreshIfRestarted(t.Context()), app.ErrNotListening)
		}
		f.respond(false, errors.New("the status is 500"))
		require.NoError(t, f.RefreshIfRestarted(t.Context()), "the app runs")
		require.EqualError(t, f.Refresh(t.Context()), "the status is 500")
	})
}

func TestConcurrentRefreshesShareARequestThatBeginsAfterThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := follow(t)
		f.restart(true, errors.New("the older response"))
		synctest.Wait()
		f.respond(true, nil)
		var refreshing sync.WaitGroup
		for range 100 {
			refreshing.Go(func() { assert.NoError(t, f.Refresh(t.Context())) })
		}
		refreshing.Wait()
		headers := f.headersIn(time.Hour)
		require.Len(t, headers, 2)
		require.Regexp(t, `^00-[0-9a-f]{32}-[0-9a-f]{16}-00$`, headers[1].Get("traceparent"), "the app does not sample the request")
	})
}
