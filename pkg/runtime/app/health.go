package app

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/resource/defaults"
)

// HealthOptions configures the health checks of the app. The zero value has the
// defaults of daprd's flags.
type HealthOptions struct {
	// Path is the path of the check of an HTTP app. Empty means /healthz.
	Path string
	// Interval is the time between the starts of two checks. 0 means 5 s.
	Interval time.Duration
	// Timeout limits the duration of one check. 0 means 500 ms. It must be less than Interval.
	Timeout time.Duration
	// Threshold is the number of failed checks in a row that make the app
	// unhealthy. 0 means 3.
	Threshold int
	// OnChange, when set, is called with each new state, before the next check.
	OnChange func(ctx context.Context, healthy bool)
	// Observe, when set, is called after each check with the app's status: a number for HTTP, which is
	// 500 without a response, or the name of a code for gRPC.
	Observe func(status string, took time.Duration)
}

// Validate returns an error that names an invalid field.
func (o HealthOptions) Validate() error {
	o.setDefaults()
	switch {
	case o.Path[0] != '/':
		return fmt.Errorf("app health check path %q does not begin with a slash: use /%s", o.Path, o.Path)
	case o.Interval < 0:
		return fmt.Errorf("app health probe interval %s is negative", o.Interval)
	case o.Timeout < 0:
		return fmt.Errorf("app health probe timeout %s is negative", o.Timeout)
	case o.Timeout >= o.Interval:
		return fmt.Errorf("app health probe timeout %s is not less than the interval %s", o.Timeout, o.Interval)
	case o.Threshold < 0:
		return fmt.Errorf("app health threshold %d is negative", o.Threshold)
	}
	return nil
}

func (o *HealthOptions) setDefaults() {
	if o.Path == "" {
		o.Path = "/healthz"
	}
	if o.Interval == 0 {
		o.Interval = defaults.AppHealthIntervalSeconds * time.Second
	}
	if o.Timeout == 0 {
		o.Timeout = defaults.AppHealthTimeoutMillis * time.Millisecond
	}
	if o.Threshold == 0 {
		o.Threshold = defaults.AppHealthThreshold
	}
}

// Health checks the health of the app. The app counts as unhealthy until the
// first check succeeds.
type Health struct {
	options HealthOptions
	probe   func(context.Context) (string, error)
	log     *slog.Logger
	healthy atomic.Bool
	checked chan struct{} // closed after the first check
	notify  func()        // called when healthy or checked has changed
}

func newHealth(o HealthOptions, probe func(context.Context) (string, error), l *slog.Logger) *Health {
	return &Health{options: o, probe: probe, log: l, checked: make(chan struct{}), notify: func() {}}
}

// Options returns the options with their defaults.
func (h *Health) Options() HealthOptions { return h.options }

// Healthy reports whether the app is healthy.
func (h *Health) Healthy() bool { return h.healthy.Load() }

// hasResult reports whether the first check has ended.
func (h *Health) hasResult() bool {
	select {
	case <-h.checked:
		return true
	default:
		return false
	}
}

// waitChecked waits for the first check, but no longer than one check may take. Otherwise
// calls would fail that arrive right after the start of the sidecar.
func (h *Health) waitChecked(ctx context.Context) {
	select {
	case <-h.checked:
	case <-time.After(h.options.Timeout):
	case <-ctx.Done():
	}
}

// Run checks the app until ctx ends, and returns the error of ctx. One success
// makes the app healthy.
func (h *Health) Run(ctx context.Context) error {
	tick := time.NewTicker(h.options.Interval)
	defer tick.Stop()
	failures := 0
	for first := true; ; first = false {
		err := h.check(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			failures = 0
			if !h.healthy.Swap(true) {
				h.log.Info("app is healthy")
				h.changed(ctx, true)
			}
		default:
			failures++
			h.log.Debug("app health check failed", "error", err, "failures", failures)
			if failures >= h.options.Threshold && h.healthy.Swap(false) {
				h.log.Warn("app is not healthy: it receives no calls until a check succeeds", "error", err, "failures", failures)
				h.changed(ctx, false)
			}
		}
		if first {
			close(h.checked)
			h.notify()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (h *Health) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, h.options.Timeout)
	defer cancel()
	start := time.Now()
	status, err := h.probe(ctx)
	if h.options.Observe != nil {
		h.options.Observe(status, time.Since(start))
	}
	return err
}

func (h *Health) changed(ctx context.Context, healthy bool) {
	h.notify()
	if h.options.OnChange != nil {
		h.options.OnChange(ctx, healthy)
	}
}
