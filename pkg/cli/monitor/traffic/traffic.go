// Package traffic turns the metrics of sidecars into rates, errors and latencies. It reads them only when it is
// asked, so it has no history of the time in which nobody has looked.
package traffic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

const (
	// History is how long samples are kept.
	History = 5 * time.Minute
	// Window is the time over which a rate is the average.
	Window = 10 * time.Second
	// recent is how long an edge counts as failing after a failure.
	recent = time.Minute
	// askTimeout is the time limit for one sidecar, and patience how long Read waits for it.
	askTimeout = 10 * time.Second
	patience   = 100 * time.Millisecond
)

// Rate is what has passed an edge, or what an app has handled.
type Rate struct {
	// Total and Failed count from the start of the sidecars.
	Total, Failed int
	// Known is false until there are two samples.
	Known                      bool
	PerSecond, FailedPerSecond float64
	// Failing means that there was a failure in the last minute, or that its time is not known.
	Failing bool
}

// Point is the traffic of an app in the Window before a time.
type Point struct {
	At time.Time
	Rate
	// Median and P95 are 0 without traffic.
	Median, P95 time.Duration
}

// Sidecar is the last that is known of a replica.
type Sidecar struct {
	source.Replica
	// Asked is false until the sidecar has responded or failed for the first time.
	Asked bool
	// Silent is why it does not respond, Unready why it is not ready, and Missing why there are no metadata or
	// metrics.
	Silent, Unready, Missing string
	// TimedOut says that a timeout is the cause of Silent or Missing.
	TimedOut bool
	Metadata sidecarapi.Metadata
	// Refuses means that it responds, but withholds its metadata, as it does without the API token.
	Refuses bool
	// Workflows is empty without a connected worker.
	Workflows workflowapi.Settings
	// Report is nil if the sidecar is of a release without symptoms.
	Report *symptom.Report

	samples  []sample
	sessions []joinapi.Info
}

type sample struct {
	at time.Time
	counters
}

// Monitor remembers samples. Its zero value works, and goroutines may share it.
type Monitor struct {
	mu      sync.Mutex
	watched map[key]*watched
}

type key struct {
	namespace, name string
	started         int64
}

type watched struct {
	Sidecar
	asked time.Time
	// done is closed when the last question has ended.
	done chan struct{}
}

// Read returns the apps of a source, or one of them, sorted. It asks the sidecars whose last sample is old, but
// waits only briefly for them: a later Read has the responses of slow ones.
func (m *Monitor) Read(ctx context.Context, src source.Source, appID string) ([]App, error) {
	return m.read(ctx, src, appID, false)
}

// ReadNow is like Read, but asks every sidecar, and waits until each has responded or failed, or ctx ends.
func (m *Monitor) ReadNow(ctx context.Context, src source.Source, appID string) ([]App, error) {
	return m.read(ctx, src, appID, true)
}

func (m *Monitor) read(ctx context.Context, src source.Source, appID string, now bool) ([]App, error) {
	replicas, err := src.Replicas(ctx)
	if err != nil {
		return nil, err
	}
	replicas = slices.DeleteFunc(replicas, func(r source.Replica) bool { return appID != "" && r.AppID != appID })
	all := make([]*watched, len(replicas))
	wait, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if now {
		wait = ctx
	}
	var running []chan struct{}
	m.mu.Lock()
	maps.DeleteFunc(m.watched, func(_ key, w *watched) bool { return time.Since(w.asked) > History })
	for i, r := range replicas {
		all[i] = m.refresh(context.WithoutCancel(ctx), src, r, now)
		if now || !all[i].Asked {
			running = append(running, all[i].done)
		}
	}
	m.mu.Unlock()
	for _, done := range running {
		select {
		case <-done:
		case <-wait.Done():
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	var apps []App
	for i, w := range all {
		if i == 0 || replicas[i-1].AppID != w.AppID {
			apps = append(apps, App{ID: w.AppID})
		}
		apps[len(apps)-1].Sidecars = append(apps[len(apps)-1].Sidecars, w.Sidecar)
	}
	return apps, nil
}

// refresh starts to ask a sidecar, if it is time. The caller holds the lock.
func (m *Monitor) refresh(ctx context.Context, src source.Source, r source.Replica, now bool) *watched {
	k := key{src.Namespace, r.Name, r.Started.UnixNano()}
	w := m.watched[k]
	if w == nil {
		w = &watched{done: make(chan struct{})}
		close(w.done)
		if m.watched == nil {
			m.watched = make(map[key]*watched)
		}
		m.watched[k] = w
	}
	w.Replica = r
	interval := 1500 * time.Millisecond
	if src.InCluster() {
		interval = 3500 * time.Millisecond // each question opens two tunnels through the API server
	}
	select {
	case <-w.done:
	default:
		return w
	}
	if !now && time.Since(w.asked) < interval {
		return w
	}
	done := make(chan struct{})
	w.asked, w.done = time.Now(), done
	go func() {
		defer close(done)
		var s Sidecar
		if bug := panics.Catch(func() { s = ask(ctx, r) }); bug != nil {
			s = Sidecar{Replica: r, Asked: true, Missing: fmt.Sprintf("this is a bug in the dashboard: %v", bug.Value)}
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		s.samples = extend(w.samples, s.samples)
		w.Sidecar = s
	}()
	return w
}

// extend returns a new slice, because readers have the old one.
func extend(old, fresh []sample) []sample {
	if len(old) > 0 && len(fresh) > 0 && fresh[0].handled.all < old[len(old)-1].handled.all {
		return fresh // the sidecar has restarted in its pod
	}
	return slices.DeleteFunc(slices.Concat(old, fresh), func(s sample) bool { return time.Since(s.at) > History })
}

func ask(ctx context.Context, r source.Replica) Sidecar {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	s := Sidecar{Replica: r, Asked: true}
	c, stop, err := r.Connect(ctx)
	if err == nil {
		defer stop()
		_, s.Unready, err = c.Health(ctx)
	}
	if err != nil {
		s.Silent = err.Error()
		s.TimedOut = ctx.Err() != nil
		return s
	}
	var noMetadata error
	s.Metadata, noMetadata = c.Metadata(ctx)
	s.Refuses = noMetadata != nil
	s.sessions, _ = r.Sessions(ctx, c) // an older sidecar has none, and other causes fail the metadata too
	if s.Metadata.Workflows.ConnectedWorkers > 0 {
		_ = c.Workflows(ctx, http.MethodGet, workflowapi.SettingsPath, nil, &s.Workflows) // as for the sessions
	}
	report, noReport := c.Symptoms(ctx)
	if noReport == nil && report.Symptoms != nil {
		s.Report = &report
	}
	if noMetadata != nil || !sidecarapi.IsUnanswered(noReport) { // Dapr's sidecar has none.
		noReport = nil
	}
	text, err := r.Metrics(ctx)
	if err == nil {
		var now counters
		if now, err = parse(r.AppID, text); err == nil {
			s.samples = []sample{{time.Now(), now.withCallees(func(id string) string { return r.Callee(ctx, id) })}}
		}
	} else if r.OnlyAPI {
		err = nil // The diagnostics say so once, for all apps.
	}
	if err := errors.Join(noMetadata, noReport, err); err != nil {
		s.Missing = err.Error()
		s.TimedOut = ctx.Err() != nil
	}
	return s
}

// App is an app with its replicas, of which it has at least one.
type App struct {
	ID       string
	Sidecars []Sidecar
}

// Sessions returns the sessions of "dapr run --join" on any replica, sorted by name.
func (a App) Sessions() []joinapi.Info {
	var all []joinapi.Info
	for _, s := range a.Sidecars {
		all = append(all, s.sessions...)
	}
	slices.SortFunc(all, func(a, b joinapi.Info) int { return cmp.Or(cmp.Compare(a.Name, b.Name), a.Since.Compare(b.Since)) })
	return slices.CompactFunc(all, func(a, b joinapi.Info) bool { return a.Name == b.Name })
}

// span returns the last sample up to a time, and the first one within d before it.
func (s Sidecar) span(until time.Time, d time.Duration) (from, to sample, ok bool) {
	after := func(t time.Time) int {
		i, _ := slices.BinarySearchFunc(s.samples, t, func(s sample, t time.Time) int { return cmp.Or(s.at.Compare(t), -1) })
		return i
	}
	end := after(until)
	if end == 0 {
		return from, to, false
	}
	to = s.samples[end-1]
	return s.samples[min(after(until.Add(-d)), end-1)], to, true
}

func (a App) rate(at time.Time, of func(sample) count) (r Rate) {
	for _, s := range a.Sidecars {
		from, to, ok := s.span(at, Window)
		if !ok {
			continue
		}
		now := of(to)
		r.Total += int(now.all)
		r.Failed += int(now.failed)
		if seconds := to.at.Sub(from.at).Seconds(); seconds > 0 {
			r.Known = true
			r.PerSecond += max(now.all-of(from).all, 0) / seconds
			r.FailedPerSecond += max(now.failed-of(from).failed, 0) / seconds
		}
		before, _, _ := s.span(at.Add(-recent), 0) // zero if there is no sample of that age
		r.Failing = r.Failing || now.failed > of(before).failed
	}
	return r
}

// At returns what the app has handled before a time.
func (a App) At(t time.Time) Point {
	buckets := make(map[float64]float64)
	for _, s := range a.Sidecars {
		from, to, _ := s.span(t, Window)
		for bound, n := range to.latency {
			buckets[bound] += max(n-from.latency[bound], 0)
		}
	}
	return Point{t, a.rate(t, func(s sample) count { return s.handled }), quantile(buckets, 0.5), quantile(buckets, 0.95)}
}

// Points returns the history, the oldest point first.
func (a App) Points() (points []Point) {
	longest := slices.MaxFunc(a.Sidecars, func(a, b Sidecar) int { return len(a.samples) - len(b.samples) })
	for _, s := range longest.samples {
		if p := a.At(s.at); p.Known {
			points = append(points, p)
		}
	}
	return points
}

// Measured reports whether the metrics of a sidecar were read. Otherwise the app's totals are unknown, and not 0.
func (a App) Measured() bool {
	return slices.ContainsFunc(a.Sidecars, func(s Sidecar) bool { return len(s.samples) > 0 })
}

// Edges returns where the app has sent something, where it has got events from, its subscriptions, its actor types
// and its workflows.
func (a App) Edges(now time.Time) map[Edge]Rate {
	edges, app := make(map[Edge]Rate), Node{Kind: KindApp, Name: a.ID}
	hasWorker, hasRun := false, false
	for _, s := range a.Sidecars {
		for _, sub := range s.Metadata.Subscriptions {
			edges[Edge{Node{KindTopic, sub.Topic, sub.Pubsub}, app}] = Rate{}
		}
		for _, hosted := range s.Metadata.Actors.Hosted {
			if !reservedactor.Is(hosted.Type) {
				edges[Edge{app, Node{Kind: KindActor, Name: hosted.Type}}] = Rate{}
			}
		}
		hasWorker = hasWorker || s.Metadata.Workflows.ConnectedWorkers > 0
		_, last, _ := s.span(now, 0)
		for e := range last.edges {
			edges[e], hasRun = Rate{}, hasRun || e.To.Kind == KindWorkflow
		}
	}
	if hasWorker && !hasRun {
		edges[Edge{app, Node{Kind: KindWorkflow}}] = Rate{}
	}
	for e := range edges {
		edges[e] = a.rate(now, func(s sample) count { return s.edges[e] })
	}
	return edges
}

// quantile interpolates within a bucket, as Prometheus does.
func quantile(buckets map[float64]float64, q float64) time.Duration {
	rank := q * buckets[math.Inf(1)]
	var lower, below float64
	for _, bound := range slices.Sorted(maps.Keys(buckets)) {
		n := buckets[bound]
		if rank == 0 || math.IsInf(bound, 1) {
			break
		}
		if n >= rank {
			lower += (bound - lower) * (rank - below) / (n - below)
			break
		}
		lower, below = bound, n
	}
	return time.Duration(lower * float64(time.Millisecond))
}
