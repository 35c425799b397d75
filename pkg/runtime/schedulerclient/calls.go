package schedulerclient

import (
	"context"
	"errors"
	"strings"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// callTimeout is the timeout of a call, including its retries.
const callTimeout = time.Minute

var errNoResponse = errors.New("it has not responded yet")

// Schedule stores a job or reminder. Like those of all calls, its error has a gRPC status: that of the scheduler,
// or Unavailable if none has served for Options.Patience.
func (c *Client) Schedule(ctx context.Context, req *schedulerv1.ScheduleJobRequest) error {
	sent := 0
	err := c.call(ctx, func(ctx context.Context, s schedulerv1.SchedulerClient) error {
		var reached peer.Peer
		_, err := s.ScheduleJob(ctx, req, grpc.Peer(&reached))
		if reached.Addr != nil {
			sent++
		}
		return err
	})
	if err == nil {
		c.noteUse(req)
	}
	if sent > 1 && status.Code(err) == codes.AlreadyExists {
		// An earlier attempt whose response was lost may have stored the job.
		stored, getErr := c.Get(ctx, &schedulerv1.GetJobRequest{Name: req.GetName(), Metadata: req.GetMetadata()})
		if policy := req.GetJob().GetFailurePolicy(); stored != nil && policy.GetPolicy() == nil {
			stored.FailurePolicy = policy // Dapr's scheduler has added its default
		}
		if getErr == nil && proto.Equal(stored, req.GetJob()) {
			return nil
		}
	}
	return err
}

// Get returns a job or reminder. The error has the code NotFound if there is none.
func (c *Client) Get(ctx context.Context, req *schedulerv1.GetJobRequest) (job *schedulerv1.Job, err error) {
	err = c.call(ctx, func(ctx context.Context, s schedulerv1.SchedulerClient) error {
		res, err := s.GetJob(ctx, req, schedulerapi.LargeAnswers())
		job = res.GetJob()
		return err
	})
	return job, err
}

// AllowsRetry reports whether the failure policy of a job or reminder allows any retry. A firing does not carry its policy.
// The result is false if the scheduler does not respond before ctx ends, so that the scheduler itself applies the policy.
func (c *Client) AllowsRetry(ctx context.Context, req *schedulerv1.GetJobRequest) bool {
	job, err := c.Get(ctx, req)
	if err != nil || job.GetFailurePolicy().GetDrop() != nil {
		return false
	}
	constant := job.GetFailurePolicy().GetConstant()
	return constant == nil || constant.MaxRetries == nil || constant.GetMaxRetries() > 0
}

// Outdated reports whether a job or reminder was deleted or replaced after it had a stamp of schedulerapi.StampOf. If the
// scheduler does not say so before ctx ends, it is false. Callers hold up an actor, so it does not wait at all
// without a connection, or while an earlier caller's response is overdue.
func (c *Client) Outdated(ctx context.Context, req *schedulerv1.GetJobRequest, stamp uint64) bool {
	if c.overdue.Load() > 0 || len(c.Connected()) == 0 {
		return false
	}
	responded := make(chan struct{})
	var outdated bool
	go func() { // it outlives ctx, to find out when the scheduler responds again
		defer close(responded)
		var current uint64
		err := c.call(context.WithoutCancel(ctx), func(ctx context.Context, s schedulerv1.SchedulerClient) error {
			res, err := s.GetJob(ctx, req, schedulerapi.LargeAnswers())
			current = schedulerapi.StampOf(res)
			return err
		})
		replaced := current != 0 && current != stamp
		outdated = replaced || status.Code(err) == codes.NotFound
	}()
	select {
	case <-responded:
		return outdated
	case <-ctx.Done():
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		c.overdue.Add(1)
		go func() {
			<-responded
			c.overdue.Add(-1)
		}()
	}
	return false
}

// List returns the jobs of the app, or the reminders of an actor or of an actor type.
func (c *Client) List(ctx context.Context, req *schedulerv1.ListJobsRequest) (jobs []*schedulerv1.NamedJob, err error) {
	err = c.call(ctx, func(ctx context.Context, s schedulerv1.SchedulerClient) error {
		res, err := s.ListJobs(ctx, req, schedulerapi.LargeAnswers())
		jobs = res.GetJobs()
		return err
	})
	return jobs, err
}

// Delete deletes a job or reminder. It succeeds if there is none.
func (c *Client) Delete(ctx context.Context, req *schedulerv1.DeleteJobRequest) error {
	return c.call(ctx, func(ctx context.Context, s schedulerv1.SchedulerClient) error {
		_, err := s.DeleteJob(ctx, req)
		return err
	})
}

// DeleteByPrefix deletes the jobs or reminders whose names have a prefix.
func (c *Client) DeleteByPrefix(ctx context.Context, req *schedulerv1.DeleteByNamePrefixRequest) error {
	return c.call(ctx, func(ctx context.Context, s schedulerv1.SchedulerClient) error {
		_, err := s.DeleteByNamePrefix(ctx, req)
		return err
	})
}

// DeleteByMetadata deletes the jobs of the app, or the reminders of actors.
func (c *Client) DeleteByMetadata(ctx context.Context, req *schedulerv1.DeleteByMetadataRequest) error {
	return c.call(ctx, func(ctx context.Context, s schedulerv1.SchedulerClient) error {
		_, err := s.DeleteByMetadata(ctx, req)
		return err
	})
}

// Retrying returns a connection for the unary calls of our extensions to the protocol. Unlike Conn, it makes the client
// connect, and retries as the other calls do.
func (c *Client) Retrying() grpc.ClientConnInterface { return retryingConn{c} }

type retryingConn struct{ client *Client }

// Invoke implements grpc.ClientConnInterface.
func (c retryingConn) Invoke(ctx context.Context, method string, message, response any, options ...grpc.CallOption) error {
	return c.client.callHost(ctx, func(ctx context.Context, h *host) error {
		return h.conn.Invoke(ctx, method, message, response, options...)
	})
}

// NewStream implements grpc.ClientConnInterface.
func (retryingConn) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, status.Error(codes.Internal, "a stream cannot be retried")
}

// call retries a call while no scheduler is available, as during a restart or the election of a leader.
func (c *Client) call(ctx context.Context, attempt func(context.Context, schedulerv1.SchedulerClient) error) error {
	return c.callHost(ctx, func(ctx context.Context, h *host) error { return attempt(ctx, h.api) })
}

func (c *Client) callHost(ctx context.Context, attempt func(context.Context, *host) error) error {
	c.want()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var giveUp time.Time
	delays := backoff.Doubling{First: 2 * time.Millisecond, Longest: 200 * time.Millisecond, Jitter: true}
	for {
		h, err := c.pick()
		if err == nil {
			err = attempt(ctx, h)
			c.noteResult(ctx, err)
			closed := status.Code(err) == codes.Canceled && ctx.Err() == nil // the host was dropped
			if status.Code(err) != codes.Unavailable && !closed {
				return err
			}
		}
		c.noteNoResponse(ctx)
		goroutine.Wake(c.callWaits)
		if giveUp.IsZero() {
			giveUp = time.Now().Add(c.o.Patience)
		}
		if time.Now().After(giveUp) || delays.Wait(ctx) != nil {
			return status.Error(codes.Unavailable, c.unavailable(err))
		}
	}
}

// pick selects a host in round-robin order.
func (c *Client) pick() (*host, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.hosts) == 0 {
		return nil, c.trouble
	}
	return c.hosts[uint(c.turn.Add(1))%uint(len(c.hosts))], nil
}

func (c *Client) unavailable(err error) string {
	return "the scheduler (" + strings.Join(c.o.Addresses, ", ") + ") is not available: " + status.Convert(err).Message()
}
