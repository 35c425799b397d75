package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// stream is the record of one kind of requests, which are numbered from 1.
type stream struct {
	// Sent is the number of the latest request.
	Sent int
	// Streak is how many requests have succeeded since the last failure.
	Streak int
	// Failures has the error of each failed request.
	Failures []string
	// Lost describes each acknowledged write that a later one has not found.
	Lost []string
	// Awaited has the acknowledged events or jobs that have not arrived, in their order.
	Awaited []int
	// LongestPause is the longest time between two successes.
	LongestPause time.Duration
	// FailingFor is the time from the last success before the first failure to the last failure.
	FailingFor time.Duration

	succeeded, failingSince time.Time
	// arrived is nil unless the requests cause a delivery.
	arrived map[int]bool
}

// ledger is the record of all streams.
type ledger struct {
	// name keeps the ids apart from those of an earlier pod.
	name string

	mu      sync.Mutex
	streams map[string]*stream
}

// traffic sends calls, events, jobs, actor writes and nested actor calls until the context ends, and repeats none of
// them. It serves its record as JSON.
func traffic(ctx context.Context, address, name string) error {
	l := &ledger{name: name, streams: map[string]*stream{
		"calls": {}, "writes": {}, "nested": {}, "events": {arrived: map[int]bool{}}, "jobs": {arrived: map[int]bool{}},
	}}
	var senders sync.WaitGroup
	defer senders.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	toShop := func(method func(n int) string) func(int) error {
		return func(n int) error {
			_, err := send(ctx, http.MethodPost, api+"invoke/shop/method/"+method(n), "{}")
			return err
		}
	}
	id := func(n int) string { return name + "_" + strconv.Itoa(n) }
	for kind, s := range map[string]struct {
		pause   time.Duration
		request func(int) error
	}{
		"calls":  {pause, toShop(func(int) string { return "order" })},
		"writes": {2 * pause, l.writer(ctx)},
		"nested": {pause, func(n int) error { return callForwarders(ctx, n) }},
		"events": {4 * pause, toShop(func(n int) string { return "publish/" + id(n) })},
		"jobs":   {4 * pause, toShop(func(n int) string { return "schedule/" + id(n) })},
	} {
		senders.Go(func() {
			for n := 1; ctx.Err() == nil; n++ {
				l.record(kind, n, s.request(n))
				time.Sleep(s.pause)
			}
		})
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /arrived/{kind}/{id}", l.arrive)
	mux.HandleFunc("GET /streams", l.report)
	var turns longTurns
	mux.HandleFunc("GET /turns/start", func(http.ResponseWriter, *http.Request) { turns.start(ctx) })
	mux.HandleFunc("GET /turns/stop", turns.stop)
	return serve(ctx, address, mux)
}

// writer returns a request that adds to one of ten counters. Its count must be above the last acknowledged one.
func (l *ledger) writer(ctx context.Context) func(int) error {
	var counts [10]int
	return func(n int) error {
		i := n % len(counts)
		response, err := send(ctx, http.MethodPost, counters+strconv.Itoa(i)+"/method/add", "")
		if err != nil {
			return err
		}
		count, err := strconv.Atoi(response)
		if err != nil {
			return err
		}
		if count <= counts[i] {
			l.mu.Lock()
			defer l.mu.Unlock()
			s := l.streams["writes"]
			s.Lost = append(s.Lost, fmt.Sprintf("counter %d is %d after %d", i, count, counts[i]))
		}
		counts[i] = count
		return nil
	}
}

func (l *ledger) record(kind string, n int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, now := l.streams[kind], time.Now()
	s.Sent = n
	if err != nil {
		s.Streak = 0
		s.failingSince = cmp.Or(s.failingSince, s.succeeded, now)
		s.FailingFor = now.Sub(s.failingSince)
		s.Failures = append(s.Failures, fmt.Sprintf("%s: request %d: %v", now.Format(time.TimeOnly), n, err))
		return
	}
	s.Streak++
	if !s.succeeded.IsZero() {
		s.LongestPause = max(s.LongestPause, now.Sub(s.succeeded))
	}
	s.succeeded = now
	if s.arrived != nil && !s.arrived[n] {
		s.Awaited = append(s.Awaited, n)
	}
}

func (l *ledger) arrive(_ http.ResponseWriter, r *http.Request) {
	number, own := strings.CutPrefix(r.PathValue("id"), l.name+"_")
	n, err := strconv.Atoi(number)
	if !own || err != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.streams[r.PathValue("kind")]
	s.arrived[n] = true
	s.Awaited = slices.DeleteFunc(s.Awaited, func(awaited int) bool { return awaited == n })
}

// report sends the streams. With the parameter reset, it then forgets their durations.
func (l *ledger) report(w http.ResponseWriter, r *http.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = json.NewEncoder(w).Encode(l.streams) // the test notices a broken response
	if r.URL.Query().Has("reset") {
		for _, s := range l.streams {
			s.LongestPause = 0
			s.FailingFor, s.failingSince = 0, time.Time{}
		}
	}
}
