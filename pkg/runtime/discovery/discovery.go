// Package discovery asks the app what it handles: its subscriptions, input bindings and actor types. An app can restart
// with other code while its sidecar runs on, so each question is asked again after every sign of a restart.
package discovery

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// While the app is unreachable, the delay between two requests is a tenth of the time since it went away, within
	// these bounds. So a quick restart is noticed quickly, and a long outage costs little.
	minPoll, maxPoll = 50 * time.Millisecond, time.Second
	// The delay after a failed request grows from minDelay to maxDelay.
	minDelay, maxDelay = 250 * time.Millisecond, 30 * time.Second
	// routesPatience is how long a question is repeated after the app has lost the route for it. A server can listen
	// before it has its routes, and some proxies respond with 404 while the app is away.
	routesPatience = 30 * time.Second
)

// Ask sends a question to the app once, and applies the response. Follow calls it, never concurrently. An HTTP request
// must have the given headers, to which Ask may add more. found is false if the app has no route for the question.
// Follow retries after each error, except one from RefusalOf and a gRPC status that demands authentication.
type Ask func(ctx context.Context, header http.Header) (found bool, err error)

// Options describes a Question. Only Symptoms may be nil.
type Options struct {
	App *app.Channel
	// Request names the question for the user, as in "GET /dapr/subscribe".
	Request string
	// Subject says what the sidecar learns from the response, as in "its subscriptions".
	Subject  string
	Log      *slog.Logger
	Symptoms *diagnostics.Recorder
}

// Question is one thing that the sidecar asks its app. It is safe for concurrent use, but only one Follow may run at a
// time.
type Question struct {
	o    Options
	wake chan struct{}

	mu sync.Mutex
	// next is the round that has not begun yet.
	next *round
	// outdated is closed at the first sign of a restart since the last round that has reached the app. It is nil before
	// the first round has ended.
	outdated <-chan struct{}
}

// round is one request. err is valid when done is closed.
type round struct {
	done chan struct{}
	err  error
}

// New returns a Question. Follow asks it.
func New(o Options) *Question {
	return &Question{o: o, wake: make(chan struct{}, 1), next: &round{done: make(chan struct{})}}
}

// Follow asks the question until the app responds, and again after each sign of a restart, until ctx ends.
func (q *Question) Follow(ctx context.Context, ask Ask) {
	var retries retrySchedule
	report := refusalReport{o: &q.o}
	defer report.set(nil)
	for header := make(http.Header); ; header = unsampled() {
		restarted := q.o.App.Restarted()
		r := q.begin()
		found, err := ask(ctx, header)
		q.end(r, restarted, err)
		if ctx.Err() != nil {
			return
		}
		if app.NotSent(err) {
			restarted = nil // the failed request is itself such a sign
		} else {
			report.set(err)
		}
		var retry <-chan time.Time
		if delay, again := retries.after(found, err); again {
			retry = time.After(delay)
		}
		select {
		case <-ctx.Done():
			return
		case <-retry:
		case <-restarted:
		case <-q.wake:
		}
	}
}

func (q *Question) begin() *round {
	q.mu.Lock()
	defer q.mu.Unlock()
	select {
	case <-q.wake: // this round serves those who have asked for one
	default:
	}
	r := q.next
	q.next = &round{done: make(chan struct{})}
	return r
}

func (q *Question) end(r *round, restarted <-chan struct{}, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !app.NotSent(err) || q.outdated == nil {
		q.outdated = restarted
	}
	r.err = err
	close(r.done)
}

// Refresh makes Follow ask again, and returns the error of that request. Concurrent calls share one request. If Follow
// does not run, Refresh waits until ctx ends.
func (q *Question) Refresh(ctx context.Context) error {
	q.mu.Lock()
	r := q.next
	goroutine.Wake(q.wake)
	q.mu.Unlock()
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// RefreshIfRestarted returns when the app has been asked since the last sign of a restart. It fails only if ctx ends or
// the request does not reach the app, so an app that fails this one request still gets its other calls.
func (q *Question) RefreshIfRestarted(ctx context.Context) error {
	q.mu.Lock()
	outdated := q.outdated
	q.mu.Unlock()
	select {
	case <-outdated:
	default:
		return nil
	}
	if err := q.Refresh(ctx); app.NotSent(err) || ctx.Err() != nil {
		return errors.Join(err, ctx.Err())
	}
	return nil
}

// unsampled returns the headers of a repeated request, which keep it out of the app's traces.
func unsampled() http.Header {
	var ids [24]byte
	_, _ = rand.Read(ids[:]) // it never fails
	return http.Header{"Traceparent": {fmt.Sprintf("00-%x-%x-00", ids[:16], ids[16:])}}
}

// retrySchedule decides when a question is repeated without a sign of a restart.
type retrySchedule struct {
	// awaySince is when the requests began to miss the app, or zero.
	awaySince time.Time
	// failures counts the retries since the last good response.
	failures int
	// hadRoute says that the app has had a route for the question. lostRoute is when it first lacked one after that.
	hadRoute  bool
	lostRoute time.Time
}

// after returns the delay after a request with this result, or false if the result stands.
func (s *retrySchedule) after(found bool, err error) (delay time.Duration, again bool) {
	now := time.Now()
	if app.NotSent(err) {
		if s.awaySince.IsZero() {
			s.awaySince = now
		}
		return min(max(now.Sub(s.awaySince)/10, minPoll), maxPoll), true
	}
	s.awaySince = time.Time{}
	switch {
	case err != nil:
		again = refusalIn(err) == nil
	case found:
		s.hadRoute, s.lostRoute = true, time.Time{}
	case s.hadRoute:
		if s.lostRoute.IsZero() {
			s.lostRoute = now
		}
		again = now.Sub(s.lostRoute) < routesPatience
	}
	if !again {
		s.failures = 0
		return 0, false
	}
	s.failures++
	return resiliency.Exponential(minDelay, maxDelay)(s.failures), true
}
