package placementclient

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// storeProbePause is the time between two probes of the store during an outage.
const storeProbePause = 2 * time.Second

// outage lasts from the loss of the tables, or from the first failed attempt to get any, until there are valid tables.
// The zero value means that there is none.
type outage struct {
	since time.Time
	// replicated is set if the app had several hosts in the last tables.
	replicated bool
	// aside has the parts for which the last tables left this sidecar out.
	aside placementapi.Parts
	// storeless is set if the latest probe of the store has failed.
	storeless bool
}

// Outage returns since when the sidecar has been without the tables that it needs, and the error of Serving. The error
// is nil while the sidecar serves, and before its first attempt to connect has failed.
func (c *Client) Outage() (since time.Time, err error) {
	switch v := c.view.Load(); {
	case v.unlocked && v.expired():
		return v.expires, v.valid()
	case v.outage.since.IsZero():
		return time.Time{}, nil
	default:
		return v.outage.since, v.valid()
	}
}

// CutOffFrom names what this replica cannot reach although others probably can, such as "its state store", or returns
// "". Placement decides that. During an outage, its last decision stands, and the sidecar probes the store itself.
// Options.Changed is called when the result changes.
func (c *Client) CutOffFrom() string {
	v := c.view.Load()
	parts := c.aside(v) | v.outage.aside
	if v.outage.storeless {
		parts |= placementapi.PartStore
	}
	return parts.String()
}

// outageAfter returns the outage that goes on, or begins, when the tables of a view are dropped.
func (c *Client) outageAfter(v *view) outage {
	if !v.outage.since.IsZero() {
		return v.outage
	}
	return outage{since: time.Now(), replicated: v.replicated(c.o.AppID), aside: c.aside(v)}
}

// probeStoreInOutages runs until ctx ends. A sidecar cannot see whether placement is down for all, but if it has also
// lost its store, its own network is the likely cause.
func (c *Client) probeStoreInOutages(ctx context.Context) {
	needed := func(v *view) bool { return v.outage.replicated }
	for c.wait(ctx, needed) == nil && backoff.Sleep(ctx, storeProbePause) {
		storeless := c.o.Checker.LacksStore(ctx)
		if ctx.Err() != nil {
			return
		}
		c.change(func(v *view) { v.outage.storeless = storeless && needed(v) })
		c.changed()
	}
}

func (c *Client) outageSeconds() float64 {
	since, err := c.Outage()
	if err == nil {
		return 0
	}
	return time.Since(since).Seconds()
}
