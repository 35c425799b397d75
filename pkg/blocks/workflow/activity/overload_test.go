package activity_test

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
)

// codeWorker runs a function as each activity.
type codeWorker struct {
	replica
	code func(*protos.ActivityRequest) *protos.ActivityResponse
}

func (w codeWorker) RunActivity(_ context.Context, req *protos.ActivityRequest) (*protos.ActivityResponse, error) {
	return w.code(req), nil
}

// alone returns the options of a cluster's only replica, which has 1 MiB for payloads.
func (c *cluster) alone(code func(*protos.ActivityRequest) *protos.ActivityResponse) activity.Options {
	c.placed, c.hosts = "a", []string{"a"}
	r := replica{c, "a"}
	return activity.Options{
		AppID: "shop", Workers: codeWorker{r, code}, Placement: r, Peers: r, Deliver: c.deliver, Reserve: r.reserve,
		Load: admission.NewLoad(50<<20, slog.New(slog.DiscardHandler)),
	}
}

func TestOnlyAFailureAfterARefusalIsRepeated(t *testing.T) {
	for _, given := range []struct {
		refuses         bool
		failures        int64
		failure, result string
		// entry is the name in the only entry of activityRetries.
		entry string
	}{
		{true, 1, "save: status 429", "saved", ""},
		{true, 5, "State operation failed. See InnerException for details.", "saved", ""},
		{true, 6, "too many uploads", "too many uploads", ""},
		{false, 1, "bank: status 429", "bank: status 429", ""},
		{true, 1, "save: status 429", "save: status 429", "another activity"},
	} {
		withCluster(t, func(t *testing.T, c *cluster) {
			var o activity.Options
			var runs atomic.Int64
			began := time.Now()
			o = c.alone(func(*protos.ActivityRequest) *protos.ActivityResponse {
				if runs.Add(1) > given.failures {
					assert.Positive(t, time.Since(began))
					return &protos.ActivityResponse{Result: wrapperspb.String("saved")}
				}
				if given.refuses {
					_ = o.Load.NewRequest(t.Context()).End(new(admission.BusyError))
				}
				return &protos.ActivityResponse{FailureDetails: &protos.TaskFailureDetails{ErrorMessage: given.failure}}
			})
			o.Failures = func() failures.Policy { return failures.Policy{Retries: []resource.ActivityRetry{{Name: given.entry}}} }
			r := activity.New(o)
			defer r.Close()
			r.Start(task("e", 0, false))
			assert.Equal(t, "shop x::1 e: "+given.result, <-c.results)
		})
	}
}

func TestAnErrorThatForbidsRetriesIsNotRepeatedAfterARefusal(t *testing.T) {
	for failure, retries := range map[*protos.TaskFailureDetails][]resource.ActivityRetry{
		{ErrorMessage: "declined", ErrorType: "NonRetryableError"}: {{}},
		{ErrorMessage: "declined", IsNonRetriable: true}:           {{}},
		{ErrorMessage: "no entry allows a repetition"}:             nil,
		{ErrorMessage: "declined", ErrorType: "Declined"}:          {{Except: []string{"Declined"}}},
		{ErrorMessage: "declined"}:                                 {{MaxAttempts: new(1)}},
		// The app reports the refusal, although its charge came before it.
		{ErrorMessage: `{"errorCode":"ERR_OVERLOADED"}`}:                 {{MaxAttempts: new(1)}},
		{ErrorMessage: "HTTP Error 429: Too Many Requests"}:              {{MaxAttempts: new(1)}},
		{ErrorMessage: "ERR_OVERLOADED", ErrorType: "NonRetryableError"}: {{MaxAttempts: new(1)}},
		{ErrorMessage: "ERR_OVERLOADED", ErrorType: "Charged"}:           {{Except: []string{"Charged"}}},
	} {
		withCluster(t, func(t *testing.T, c *cluster) {
			var o activity.Options
			var runs atomic.Int64
			o = c.alone(func(*protos.ActivityRequest) *protos.ActivityResponse {
				runs.Add(1)
				_ = o.Load.NewRequest(t.Context()).End(new(admission.BusyError))
				return &protos.ActivityResponse{FailureDetails: failure}
			})
			o.Failures = func() failures.Policy { return failures.Policy{Retries: retries} }
			r := activity.New(o)
			defer r.Close()
			r.Start(task("e", 0, false))
			assert.Equal(t, "shop x::1 e: "+failure.GetErrorMessage(), <-c.results)
			assert.EqualValues(t, 1, runs.Load())
		})
	}
}

// The replica "b" belongs to another app, which has no activityRetries and is overloaded.
func TestAnotherAppsOverloadObeysTheCallersSettings(t *testing.T) {
	for name, given := range map[string]struct {
		retries []resource.ActivityRetry
		runs    int64
	}{
		"no setting":      {runs: 1},
		"several retries": {[]resource.ActivityRetry{{MaxAttempts: new(3)}}, 6},
		"one attempt":     {[]resource.ActivityRetry{{MaxAttempts: new(1)}}, 1},
		"an exception":    {[]resource.ActivityRetry{{Except: []string{"declined"}}}, 1},
	} {
		withCluster(t, func(t *testing.T, c *cluster) {
			var bank activity.Options
			var runs atomic.Int64
			bank = c.alone(func(*protos.ActivityRequest) *protos.ActivityResponse {
				runs.Add(1)
				_ = bank.Load.NewRequest(t.Context()).End(new(admission.BusyError))
				return &protos.ActivityResponse{FailureDetails: &protos.TaskFailureDetails{ErrorMessage: "declined"}}
			})
			shop := c.alone(nil)
			shop.Failures = func() failures.Policy { return failures.Policy{Retries: given.retries} }
			bank.AppID = "bank"
			c.placed, c.hosts = "b", []string{"b"}
			c.runners["b"] = activity.New(bank)
			defer c.runners["b"].Close()
			r := activity.New(shop)
			defer r.Close()
			r.Start(task("e", 0, false))
			assert.Equal(t, "shop x::1 e: declined", <-c.results, name)
			assert.Equal(t, given.runs, runs.Load(), name)
		})
	}
}

type oneConnection struct{}

func (oneConnection) MaxInFlight() int { return 1 }

func TestActivitiesThatSaveFollowTheStore(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		const count = 500
		var o activity.Options
		var refused atomic.Int64
		o = c.alone(func(*protos.ActivityRequest) *protos.ActivityResponse {
			request := o.Load.NewRequest(t.Context())
			defer request.Close()
			slot, err := o.Load.Queue("store").Acquire(request, admission.Call{Timeout: 5 * time.Second, Patience: 5 * time.Second})
			if err != nil {
				refused.Add(1)
			} else {
				time.Sleep(50 * time.Millisecond)
				slot.Release(true)
			}
			return new(protos.ActivityResponse)
		})
		o.Load.Queue("store").SetDriver(oneConnection{})
		r := activity.New(o)
		defer r.Close()
		for i := range int32(count) {
			r.Start(task("e", i, false))
		}
		time.Sleep(count * 55 * time.Millisecond)
		assert.Len(t, c.results, count)
		assert.Zero(t, refused.Load())
	})
}

func TestActivitiesWaitWhileTheirResultsDo(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		const count = 100
		c.limit = 2
		var runs, delivered atomic.Int64
		result := wrapperspb.String(strings.Repeat("x", 300_000))
		o := c.alone(func(*protos.ActivityRequest) *protos.ActivityResponse {
			runs.Add(1)
			time.Sleep(time.Second)
			return &protos.ActivityResponse{Result: result}
		})
		thawed := make(chan struct{})
		o.Deliver = func(context.Context, string, string, string, *protos.HistoryEvent) error {
			delivered.Add(1)
			<-thawed
			return nil
		}
		r := activity.New(o)
		defer r.Close()
		for i := range int32(count) {
			r.Start(task("e", i, false))
		}
		time.Sleep(time.Minute)
		assert.EqualValues(t, 3, delivered.Load())
		assert.Less(t, runs.Load(), int64(10))
		close(thawed)
		time.Sleep(time.Minute)
		assert.EqualValues(t, count, delivered.Load())
	})
}

func TestRunsReserveMemoryForLargeResults(t *testing.T) {
	for size, atOnce := range map[int]int{10_000: 300, 300_000: 10} {
		withCluster(t, func(t *testing.T, c *cluster) {
			const earlier = 40
			var runs atomic.Int64
			result := wrapperspb.String(strings.Repeat("x", size))
			r := activity.New(c.alone(func(*protos.ActivityRequest) *protos.ActivityResponse {
				runs.Add(1)
				time.Sleep(10 * time.Second)
				return &protos.ActivityResponse{Result: result}
			}))
			defer r.Close()
			for i := range int32(earlier + 300) {
				r.Start(task("e", i, false))
				if i < earlier {
					<-c.results
				}
			}
			time.Sleep(5 * time.Second)
			assert.EqualValues(t, earlier+atOnce, runs.Load())
			time.Sleep(10 * time.Second)
			assert.EqualValues(t, earlier+min(2*atOnce, 300), runs.Load())
		})
	}
}

func TestAnInputMayTakeLongerToReadThanAReservationLasts(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		const count, size, lost = 20, 400_000, 7
		c.limit = 1
		input := wrapperspb.String(strings.Repeat("x", size))
		large := func(id int32) *activity.Task {
			whole := task("e", id, false)
			whole.Event.GetTaskScheduled().Input = input
			return &whole
		}
		o := c.alone(func(req *protos.ActivityRequest) *protos.ActivityResponse {
			assert.Len(t, req.GetInput().GetValue(), size)
			time.Sleep(time.Second)
			return new(protos.ActivityResponse)
		})
		var reads atomic.Int64
		o.Reread = func(_ context.Context, _, _ string, id int32) (*protos.ActivityInvocation, error) {
			reads.Add(1)
			time.Sleep(3 * time.Second)
			if id == lost {
				return nil, nil
			}
			return &protos.ActivityInvocation{HistoryEvent: large(id).Event}, nil
		}
		r := activity.New(o)
		defer r.Close()
		for i := range int32(count) {
			r.Start(*large(i))
			time.Sleep(time.Millisecond)
		}
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		assert.Len(t, c.results, count-1)
		assert.EqualValues(t, count-3, reads.Load(), "one runs at once, and two inputs fit")
		assert.Empty(t, r.Unfinished("x::1"))
	})
}
