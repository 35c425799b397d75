package faults

import (
	"context"
	"crypto/rand"
	"net/http"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/counters"
)

const (
	// A reminder has three retries, because its turn can fail for other reasons. A job has none, because the
	// scheduler could give a retry to another replica.
	soonWithRetries    = `{"dueTime":"3s","failurePolicy":{"constant":{"interval":"1s","maxRetries":3}}}`
	soonWithoutRetries = `{"dueTime":"3s","failurePolicy":{"drop":{}}}`
)

// exhaustDescriptors leaves a sidecar without a free file descriptor, so that it cannot connect to its app. A job and a
// reminder for each actor fall due meanwhile. Unlike those of the lanes, they are lost if such attempts count as failures.
func (c *cluster) exhaustDescriptors(h *host) *host {
	c.t.Helper()
	c.closesConnections.Store(true)
	var names []string
	for _, actor := range actors {
		job, reminder := "job-"+rand.Text(), "reminder-"+rand.Text()
		require.NoError(c.t, counters.Call(c.t.Context(), c.client, http.MethodPost, h.URL+"/v1.0/jobs/"+job, soonWithoutRetries, nil))
		require.NoError(c.t, counters.Call(c.t.Context(), c.client, http.MethodPost, h.URL+"/v1.0/actors/Counter/"+actor+"/reminders/"+reminder, soonWithRetries, nil))
		c.history.Promise(counters.Promise{Actor: actor, Cause: reminder})
		names = append(names, job, reminder)
	}
	restore := h.Process.ExhaustDescriptors()
	c.restoreDescriptors = func() {
		assert.NotEmpty(c.t, h.Process.Lines("too many open files"), "the sidecar has not missed a descriptor")
		restore()
		c.closesConnections.Store(false)
		ctx, cancel := context.WithTimeout(c.t.Context(), *patience)
		defer cancel()
		for _, name := range names {
			assert.NoError(c.t, c.deliveries.await(ctx, name))
		}
	}
	return h
}
