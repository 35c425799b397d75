package faults

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/counters"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

const (
	// slowTrigger limits the whole server to 50 rows of the burst in a second, however many connections and rows in a
	// statement the sidecars use. The exception releases the lock before the transaction ends, which prevents deadlocks.
	slowTrigger = `create function slow() returns trigger language plpgsql set lock_timeout = 0 as $$
		begin
			perform pg_advisory_xact_lock(1);
			perform pg_sleep(0.02);
			raise exception 'release';
		exception when raise_exception then
			return null;
		end $$;
		create trigger slow after insert or update on state for each row when (new.key like '%||burst-%') execute function slow()`
	// burstSize is the number of jobs, and that of saves. Each of the two takes the store three timeouts of a call.
	burstSize = 750
	// burstDelay is the time for creating the jobs.
	burstDelay = 15 * time.Second
	// burstPrefix begins the keys of the burst. A job with such a name saves that key.
	burstPrefix = "burst-"
)

// overloadStore makes the store slow, and then lets jobs without retries fall due while one sidecar gets as many saves.
// It returns when the burst is over. The store must have exactly the keys of the jobs and of the acknowledged saves.
func (c *cluster) overloadStore(h *host) *host {
	c.t.Helper()
	c.database.sql(slowTrigger)
	prefix, due := burstPrefix+rand.Text(), time.Now().Add(burstDelay)
	job := fmt.Sprintf(`{"dueTime":%q,"failurePolicy":{"drop":{}}}`, due.Format(time.RFC3339))
	var jobs []string
	for n := range burstSize {
		jobs = append(jobs, fmt.Sprint(prefix, "-job-", n))
		require.NoError(c.t, counters.Call(c.t.Context(), c.client, http.MethodPost, h.URL+"/v1.0/jobs/"+jobs[n], job, nil))
	}
	time.Sleep(time.Until(due))
	saved := c.saveAtOnce(h, prefix)

	ctx, cancel := context.WithTimeout(c.t.Context(), *patience)
	defer cancel()
	for _, name := range jobs {
		require.NoError(c.t, c.deliveries.await(ctx, name))
	}
	c.t.Logf("  %d jobs and %d of %[1]d saves have succeeded in %.0[3]f s", burstSize, len(saved), time.Since(due).Seconds())
	stored := strings.Fields(c.database.sql("select split_part(key, '||', 2) from state where key like '%||" + prefix + "%'"))
	assert.ElementsMatch(c.t, append(jobs, saved...), stored)
	return c.database.primary
}

// saveAtOnce returns the saved keys. The store needs less than a minute, so no save may be refused.
func (c *cluster) saveAtOnce(h *host, prefix string) (saved []string) {
	c.t.Helper()
	key := func(n int) string { return fmt.Sprint(prefix, "-save-", n) }
	responses := make([]rig.Answer, burstSize)
	var clients sync.WaitGroup
	for n := range responses {
		clients.Go(func() { responses[n] = c.save(h, key(n)) })
	}
	clients.Wait()
	var failed []rig.Answer
	for n, r := range responses {
		if r.Status == http.StatusNoContent {
			saved = append(saved, key(n))
		} else {
			failed = append(failed, r)
		}
	}
	if len(failed) > 0 {
		c.t.Errorf("%d saves have failed, such as: %v", len(failed), failed[0])
	}
	return saved
}

// save has the status 0 if there is no response.
func (c *cluster) save(h *host, key string) rig.Answer {
	response, err := rig.Request(c.client, http.MethodPost, h.URL+"/v1.0/state/store", fmt.Sprintf(`[{"key":%q,"value":1}]`, key))
	if err != nil {
		return rig.Answer{Body: err.Error()}
	}
	return response
}
