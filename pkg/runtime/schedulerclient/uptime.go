package schedulerclient

import (
	"sync"
	"time"
)

// uptime measures for how long at least one stream has been open.
type uptime struct {
	mu    sync.Mutex
	open  int
	since time.Time
}

// begin counts a stream until the caller calls end.
func (u *uptime) begin() (end func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.open == 0 {
		u.since = time.Now()
	}
	u.open++
	return func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.open--
	}
}

// WorkflowJobsSince returns since when the client has been receiving the firings of the jobs that start workflows. ok is
// false while it does not.
func (c *Client) WorkflowJobsSince() (since time.Time, ok bool) {
	u := &c.startsUptime
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.since, u.open > 0
}
