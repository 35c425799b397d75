package activity_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/limiter"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/system/semaphores"
)

// cluster is the replicas "a", "b" and "c" of one app, with their workers and the owner of all instances.
type cluster struct {
	runners map[string]*activity.Runner
	started chan attempt
	results chan string
	over    chan struct{}

	mu      sync.Mutex
	placed  string // the replica for all activities
	refusal error  // of Deliver
	hosts   []string
	// limit is the number of a replica's slots for each name, or 0.
	limit  int
	hashed bool
	// silent responds to no call, and older knows nothing of slots.
	silent, older string
	// denying refuses all calls.
	denying string
	// stopping is still in the tables, but has no worker.
	stopping string

	// perKey applies to all replicas, because they share the limiter.
	perKey resource.KeyLimit

	limiter  *limiter.Limiter
	slots    semaphores.Set
	calls    atomic.Int64
	disowned atomic.Bool
}

// attempt is an activity in a worker. It ends with what is sent to end.
type attempt struct {
	replica string
	end     chan error
	// instance is the ID of its instance.
	instance string
}

type replica struct {
	*cluster
	name string
}

func withCluster(t *testing.T, test func(t *testing.T, c *cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{runners: map[string]*activity.Runner{}, started: make(chan attempt, 5000), results: make(chan string, 5000), over: make(chan struct{})}
		c.hosts, c.limiter = []string{"a", "b", "c"}, limiter.New(nil, nil, nil)
		for _, name := range c.hosts {
			r := replica{c, name}
			c.runners[name] = activity.New(activity.Options{
				AppID: "shop", Workers: r, Placement: r, Peers: r, Deliver: c.deliver, Reserve: r.reserve, Hashed: c.isHashed,
				Limits: c.limits, Limiter: c.limiter, Reports: c.reports,
			})
			defer c.runners[name].Close()
		}
		defer close(c.over)
		test(t, c)
	})
}

func (c *cluster) set(placed string, refusal error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.placed, c.refusal = placed, refusal
}

func (c *cluster) deliver(_ context.Context, appID, instanceID, executionID string, e *protos.HistoryEvent) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refusal == nil {
		c.results <- fmt.Sprintf("%s %s %s: %s%s", appID, instanceID, executionID,
			e.GetTaskCompleted().GetResult().GetValue(), e.GetTaskFailed().GetFailureDetails().GetErrorMessage())
	}
	return c.refusal
}

// waiting returns the number of attempts that the test has not taken, after all repetitions.
func (c *cluster) waiting() int {
	time.Sleep(time.Minute)
	return len(c.started)
}

func (c *cluster) isHashed(string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hashed
}

func (r replica) reserve(ctx context.Context, name string) (func(), error) {
	r.mu.Lock()
	limit, stopping := r.limit, r.stopping == r.name
	r.mu.Unlock()
	if stopping {
		return nil, workers.ErrNoWorker
	}
	return r.slots.Acquire(ctx, r.name+"/"+name, limit)
}

func (r replica) RunActivity(ctx context.Context, req *protos.ActivityRequest) (*protos.ActivityResponse, error) {
	if err := slots.ClaimOf(ctx).Begin(); err != nil {
		return nil, err
	}
	end := make(chan error)
	r.started <- attempt{r.name, end, req.GetWorkflowInstance().GetInstanceId()}
	select {
	case err := <-end:
		return &protos.ActivityResponse{Result: wrapperspb.String("from " + r.name)}, err
	case <-r.over:
		return nil, workers.ErrWorkerGone
	}
}

func (r replica) CompleteActivity(res *protos.ActivityResponse) error {
	return r.CompleteWorkflow(&protos.WorkflowResponse{InstanceId: res.GetInstanceId()})
}

func (r replica) CompleteWorkflow(res *protos.WorkflowResponse) error {
	if res.GetInstanceId() != "at "+r.name {
		return workers.ErrUnknown
	}
	return nil
}

func (r replica) host(name string) placementclient.Host {
	return placementclient.Host{Address: name, AppID: "shop", Local: name == r.name}
}

func (r replica) Lookup(context.Context, string, string) (placementclient.Host, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.placed == "" {
		return placementclient.Host{}, placementclient.ErrNoHost
	}
	return r.host(r.placed), nil
}

func (r replica) Owns(string, string) bool { return !r.disowned.Load() }

func (r replica) Hosts(context.Context, string) (all []placementclient.Host, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range r.hosts {
		all = append(all, r.host(name))
	}
	return all, nil
}

func (r replica) CallAt(ctx context.Context, to placementclient.Host, c host.Call) (*app.Response, error) {
	c.Caller = host.Caller{AppID: "shop", Remote: true}
	r.calls.Add(1)
	r.mu.Lock()
	silent, older, denying := r.silent, r.older, r.denying
	r.mu.Unlock()
	if to.Address == silent {
		return nil, host.ErrNotRun
	}
	if to.Address == denying {
		return nil, host.ErrDenied
	}
	if to.Address == older || r.name == older {
		c.Request.Header.Del("Dapr-Workflow-Slot")
		c.Request.Header.Del("Dapr-Workflow-Key")
		c.Request.Header.Del("Dapr-Workflow-Withdraw")
	}
	var resp *app.Response
	served := make(chan error, 1)
	go func() {
		var err error
		resp, err = r.runners[to.Address].Turn(ctx, &c)
		served <- err
	}()
	select {
	case err := <-served:
		return resp, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func task(execution string, id int32, recovered bool) activity.Task {
	return activity.Task{InstanceID: "x::1", ExecutionID: execution, Generation: 1, Recovered: recovered, Event: &protos.HistoryEvent{
		EventId: id, EventType: &protos.HistoryEvent_TaskScheduled{TaskScheduled: &protos.TaskScheduledEvent{Name: "pay"}},
	}}
}

func TestActivityIsRepeatedUntilItHasAResult(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		a := c.runners["a"]
		a.Start(task("e", 0, false))
		assert.Zero(t, c.waiting())
		require.ErrorIs(t, a.Unfinished("x::1")[0].Err, placementclient.ErrNoHost)

		c.set("b", nil)
		first := <-c.started
		a.Start(task("e", 0, true))
		assert.Zero(t, c.waiting(), "it runs already")
		assert.Equal(t, first.replica, a.Unfinished("x::1")[0].Replica)

		c.set("a", nil)
		first.end <- workers.ErrWorkerGone
		(<-c.started).end <- nil
		assert.Equal(t, "shop x::1 e: from a", <-c.results)
		assert.Zero(t, c.waiting())
		assert.Empty(t, a.Unfinished("x::1"))
	})
}

func TestNewOwnerJoinsARunningActivity(t *testing.T) {
	for _, old := range []string{"moved", "closed"} {
		t.Run(old, func(t *testing.T) {
			withCluster(t, func(t *testing.T, c *cluster) {
				c.set("b", nil)
				c.runners["a"].Start(task("e", 0, false))
				running := <-c.started
				if old == "moved" {
					c.runners["a"].Moved(func(string) bool { return true })
				} else {
					c.runners["a"].Close()
				}
				c.set("c", nil)
				c.runners["c"].Start(task("e", 0, true))
				assert.Zero(t, c.waiting())

				c.runners["c"].Start(task("reused", 0, true))
				assert.Equal(t, "c", (<-c.started).replica, "another execution is another task")

				running.end <- nil
				assert.Equal(t, "shop x::1 e: from b", <-c.results)
				assert.Zero(t, c.waiting())
			})
		})
	}
}

func TestResultWaitsForItsInstance(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.set("b", errors.New("no owner"))
		c.runners["a"].Start(task("e", 0, false))
		running := <-c.started
		c.runners["a"].Close()
		running.end <- nil
		assert.Zero(t, c.waiting())
		c.set("c", nil)
		assert.Equal(t, "shop x::1 e: from b", <-c.results)

		c.runners["c"].Start(task("e", 0, true))
		assert.Zero(t, c.waiting(), "an owner that has read the history just before")
	})
}

func TestAResultOnItsWayToAnOwnerThatLeavesIsNotProducedAgain(t *testing.T) {
	for _, next := range []string{"b", "c"} {
		withCluster(t, func(t *testing.T, c *cluster) {
			c.set("b", errors.New("no owner"))
			c.runners["a"].Start(task("e", 0, false))
			(<-c.started).end <- nil
			synctest.Wait()
			assert.False(t, c.runners["b"].Busy(), "a copy delays no shutdown")

			c.mu.Lock()
			c.hosts = []string{"b", "c"}
			c.mu.Unlock()
			c.runners[next].Start(task("e", 0, true))
			assert.Zero(t, c.waiting())
			c.set("b", nil)
			assert.Equal(t, "shop x::1 e: from b", <-c.results)

			assert.Zero(t, c.waiting())
			c.runners[next].Start(task("e", 0, false))
			assert.Equal(t, 1, c.waiting(), "the copy has expired")
		})
	}
}

func TestFormerOwnerRepeatsNothing(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.set("b", nil)
		c.runners["a"].Start(task("e", 0, false))
		running := <-c.started
		c.runners["a"].Moved(func(string) bool { return true })
		running.end <- workers.ErrWorkerGone
		assert.Zero(t, c.waiting())
	})
}

func TestFanOutRunsInAWindow(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.set("a", nil)
		for id := range int32(1200) {
			c.runners["a"].Start(task("e", id, false))
		}
		require.Equal(t, 1000, c.waiting())
		for range 50 {
			(<-c.started).end <- nil
		}
		require.Equal(t, 1000, c.waiting())
		assert.Len(t, c.results, 50)

		c.runners["a"].Cancel("x::1")
		for range 1000 {
			(<-c.started).end <- nil
		}
		assert.Zero(t, c.waiting())
		assert.Len(t, c.results, 50)
	})
}

func TestActivityThatCanNeverRunFails(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.set("b", nil)
		c.runners["a"].Start(task("e", 0, false))
		(<-c.started).end <- &workers.TooLargeError{What: "the result"}
		assert.Contains(t, <-c.results, "--max-body-size")

		foreign := task("e", 1, false)
		foreign.Event.Router = &protos.TaskRouter{TargetAppNamespace: new("other")}
		c.runners["a"].Start(foreign)
		assert.Contains(t, <-c.results, `the namespace "other"`)
		assert.Zero(t, c.waiting())
	})
}

func TestAnswersReachTheirReplica(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		a := c.runners["a"]
		require.NoError(t, a.CompleteActivity(t.Context(), &protos.ActivityResponse{InstanceId: "at a"}))
		require.NoError(t, a.CompleteActivity(t.Context(), &protos.ActivityResponse{InstanceId: "at b", CompletionToken: "t"}))
		require.NoError(t, a.CompleteWorkflow(t.Context(), &protos.WorkflowResponse{InstanceId: "at c", CompletionToken: "t"}))
		require.ErrorContains(t, a.CompleteWorkflow(t.Context(), &protos.WorkflowResponse{InstanceId: "nowhere", CompletionToken: "t"}), "late or repeated")
		require.ErrorContains(t, a.CompleteWorkflow(t.Context(), &protos.WorkflowResponse{InstanceId: "at c"}), "WorkflowsClusteredDeployment")

		_, err := a.Turn(t.Context(), &host.Call{Caller: host.Caller{AppID: "other"}, Request: &app.Request{Path: "CompleteWorkflowTask"}})
		require.ErrorIs(t, err, host.ErrDenied)
	})
}

func FuzzCallsOfOtherSidecars(f *testing.F) {
	f.Add("x::0::1", `"e"`)
	f.Add("::", "")
	f.Fuzz(func(t *testing.T, id, execution string) {
		r := activity.New(activity.Options{AppID: "shop"})
		resp, err := r.Turn(t.Context(), &host.Call{
			Actor: host.Actor{ID: id}, Caller: host.Caller{AppID: "shop"},
			Request: &app.Request{Path: "Find", Header: map[string][]string{"Dapr-Workflow-Execution": {execution}}},
		})
		if err == nil {
			assert.Empty(t, resp.Data)
		}
	})
}
