package schedulerclient

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// outagePatience is how long the sidecar is without its scheduler before that is a symptom. It covers a restart.
const outagePatience = 15 * time.Second

// noteOutage records and logs the first error of an outage.
func (c *Client) noteOutage(err error) {
	outage := &symptom.Symptom{Subject: symptom.Subject{Kind: symptom.NoScheduler}, Error: c.unavailable(err), Since: time.Now()}
	if c.outage.CompareAndSwap(nil, outage) {
		c.o.Log.Warn("jobs and reminders wait, because " + outage.Error)
	}
}

// Symptoms returns the symptom of a lasting outage of all hosts. A cluster may have no scheduler at all, so there is none
// before the first connection.
func (c *Client) Symptoms(context.Context) []symptom.Symptom {
	outage := c.outage.Load()
	if outage == nil || c.reached.Load() == nil {
		return nil
	}
	if time.Since(outage.Since) < outagePatience || len(c.Connected()) > 0 {
		return nil
	}
	return []symptom.Symptom{*outage}
}
