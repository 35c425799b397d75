package schedulerclient

import (
	"context"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// probeJob is the name of the job that Reach requests. It need not exist.
const probeJob = "dapr-reach-probe"

type probeKey struct{}

// OnTrouble makes the client call f when a call gets no response, or when it has lost its connection. f must not block.
func (c *Client) OnTrouble(f func()) { c.onTrouble.Store(&f) }

// Reach returns nil if the scheduler responds to a call, with whatever result.
func (c *Client) Reach(ctx context.Context) error {
	_, err := c.Get(context.WithValue(ctx, probeKey{}, true), &schedulerv1.GetJobRequest{Name: probeJob, Metadata: c.JobMetadata()})
	if unanswered(err) {
		return err
	}
	return nil
}

func unanswered(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded || code == codes.Canceled
}

// noteResult records the result of each attempt of a call.
func (c *Client) noteResult(ctx context.Context, err error) {
	if unanswered(err) {
		c.noteNoResponse(ctx)
	}
}

// noteNoResponse is called for a call that has found no scheduler. A failed probe must not cause the next one.
func (c *Client) noteNoResponse(ctx context.Context) {
	if ctx.Value(probeKey{}) == nil {
		c.troubled()
	}
}

// noteDisconnected is called when a connection is not ready. A cluster may have no scheduler at all, so that counts only
// after a first connection.
func (c *Client) noteDisconnected() {
	if c.reached.Load() != nil {
		c.troubled()
	}
}

func (c *Client) troubled() {
	if f := c.onTrouble.Load(); f != nil {
		(*f)()
	}
}
