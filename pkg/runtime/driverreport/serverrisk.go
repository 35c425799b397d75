package driverreport

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/dapr/components-contrib/metadata"
	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// This file lets a driver tell the sidecar of its server's settings that can lose data or silence a feature.
// Each is logged once, and is a symptom until it is changed. The driver reaches the sidecar through the context with
// which it is opened.
//
// A server is asked when its component opens, and for a report of symptoms. No timer does so, because it would keep a
// serverless database from pausing.

const (
	// reuseFor is how long later reports use what a report has read.
	reuseFor = 30 * time.Second
	// checkTimeout is short, because the opening of a component or a report waits for the check.
	checkTimeout = 2 * time.Second
)

// Risk is one harmful setting.
type Risk struct {
	// Setting is its name in the server's documentation.
	Setting string
	// Advice has the value, its effect and the fix, in whole sentences and at most 500 characters.
	Advice string
}

// RiskCheck reads a server's settings. It must return when ctx ends. After an error its last result stands, and nothing is
// logged, because many services do not show their settings.
type RiskCheck func(ctx context.Context) ([]Risk, error)

// Risks has the checks of a sidecar's components. The zero value is empty. It is safe for concurrent use.
type Risks struct {
	watchers sync.Map // the keys are *RiskWatcher
	servers  sync.Map // the keys are *ServerWatcher
}

type ownerKey struct{}

type owner struct {
	list      *Risks
	component string
	log       *slog.Logger
}

// Attach returns the context for opening a component.
func (l *Risks) Attach(ctx context.Context, component string, log *slog.Logger) context.Context {
	return context.WithValue(ctx, ownerKey{}, owner{l, component, log})
}

// Symptoms is a source of symptoms. It asks all servers at the same time.
func (l *Risks) Symptoms(ctx context.Context) (found []symptom.Symptom) {
	var (
		mu     sync.Mutex
		checks sync.WaitGroup
	)
	for key := range l.watchers.Range {
		w := key.(*RiskWatcher)
		checks.Go(func() {
			risks := w.current(ctx)
			mu.Lock()
			defer mu.Unlock()
			for _, r := range risks {
				found = append(found, symptom.Symptom{Subject: symptom.Subject{Kind: symptom.ServerSetting, Name: w.component, Reason: r.Setting}, Error: r.Advice})
			}
		})
	}
	checks.Wait()
	return found
}

// RiskWatcher has the results of one check. It is safe for concurrent use, and a nil RiskWatcher does nothing.
type RiskWatcher struct {
	owner
	check RiskCheck

	mu       sync.Mutex // is held during a check
	risks    []Risk
	reported time.Time
}

// WatchRisks runs a check, and keeps it for reports until Stop. It returns nil without a check unless ctx is from Attach.
func WatchRisks(ctx context.Context, check RiskCheck) *RiskWatcher {
	o, ok := ctx.Value(ownerKey{}).(owner)
	if !ok {
		return nil
	}
	w := &RiskWatcher{owner: o, check: check}
	w.Refresh(ctx)
	o.list.watchers.Store(w, nil)
	return w
}

// Refresh runs the check at once.
func (w *RiskWatcher) Refresh(ctx context.Context) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.read(ctx)
}

// Stop removes the symptoms. It does not wait for a running check.
func (w *RiskWatcher) Stop() {
	if w != nil {
		w.list.watchers.Delete(w)
	}
}

func (w *RiskWatcher) current(ctx context.Context) []Risk {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.reported) >= reuseFor {
		w.read(ctx)
		w.reported = time.Now()
	}
	return w.risks
}

// read leaves at least half of the remaining time to its caller, who holds the mutex.
func (w *RiskWatcher) read(ctx context.Context) {
	timeout := checkTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	risks, err := w.check(ctx)
	if err != nil {
		return
	}
	for _, r := range risks {
		if !slices.Contains(w.risks, r) {
			w.log.Warn(r.Advice, "component", w.component)
		}
	}
	w.risks = risks
}

// ForActors reports whether a state store's settings make it the store of actors and workflows.
func ForActors(properties map[string]string) bool {
	value, _ := metadata.GetMetadataProperty(properties, "actorStateStore")
	return kitstrings.IsTruthy(value)
}
