package schedulerclient

import "github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"

// HandleCrons sets the handler for the firings of all cron bindings, and tells the scheduler which of them the sidecar
// reads. The firings arrive only while ReceiveJobs runs. The client keeps the map.
func (c *Client) HandleCrons(read schedulerapi.Crons, h Handler) {
	c.change(func() {
		c.crons = read
		c.ticks = &receiver{handle: h}
	})
}
