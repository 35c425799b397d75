package workflows

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

var (
	oddSeed      = flag.Uint64("odd-seed", 1, "the seed of TestOddInput")
	oddInstances = flag.Int("odd-instances", 40, "the number of instances in TestOddInput")
)

// The limit is 64 KiB. oddWorker turns <a> into half an emoji, and spoils a response that has <b>.
var (
	oddNames    = []string{"größe 😀", "a:0001", "a::1::1", `[*%_'"`, "a\x00b", "a\nb", "a||b", "a/b", "..", " ", "half <a>", strings.Repeat("n", 250), strings.Repeat("n", 5000)}
	oddPayloads = []string{"", "\x00", "{", "half <a>", "<b>", strings.Repeat("<a>", 100), strings.Repeat("x", 40<<10), strings.Repeat("x", 63<<10), strings.Repeat("x", 300<<10)}
)

func oneOf(random *rand.Rand, usual string, odd []string) string {
	if random.IntN(3) > 0 {
		return usual
	}
	return odd[random.IntN(len(odd))]
}

// oddWorkflow takes all that it does from its input, which is a seed.
func oddWorkflow(c *task.WorkflowContext) (any, error) {
	var seed uint64
	if err := c.GetInput(&seed); err != nil {
		return nil, err
	}
	random := rand.New(rand.NewPCG(seed, 0))
	payload := func() *wrapperspb.StringValue { return wrapperspb.String(oneOf(random, "1", oddPayloads)) }
	for _, step := range []task.Task{
		c.CallActivity(oneOf(random, "pay", oddNames), task.WithRawActivityInput(payload())),
		c.CallActivity("pay"),
		c.CallChildWorkflow("leaf", task.WithChildWorkflowInstanceID(oneOf(random, "child", oddNames)+fmt.Sprint(seed))),
		c.CreateTimer([]time.Duration{0, -time.Hour, -1 << 63}[random.IntN(3)]),
	} {
		_ = step.Await(nil) // a failure is an end too
	}
	c.SetCustomStatus(payload().GetValue())
	return nil, nil
}

// oddWorker responds to each item once, whatever the sidecar says to that, as the SDKs do.
func (a *app) oddWorker(ctx context.Context, random *rand.Rand) {
	registry := task.NewTaskRegistry()
	assert.NoError(a.T, registry.AddWorkflowN("*", oddWorkflow))
	assert.NoError(a.T, registry.AddWorkflowN("leaf", func(*task.WorkflowContext) (any, error) { return nil, nil }))
	send := func(method string, response proto.Message) {
		data, err := proto.Marshal(response)
		assert.NoError(a.T, err)
		if bytes.Contains(data, []byte("<b>")) {
			data = append(data, 0xff)
		}
		raw := new(emptypb.Empty)
		raw.ProtoReflect().SetUnknown(bytes.ReplaceAll(data, []byte("<a>"), []byte("\xed\xa0\xbd")))
		_ = a.Conn.Invoke(ctx, "/TaskHubSidecarService/"+method, raw, new(emptypb.Empty))
	}
	items, err := a.hub.GetWorkItems(ctx, new(protos.GetWorkItemsRequest), grpc.MaxCallRecvMsgSize(4<<20))
	for err == nil {
		var item *protos.WorkItem
		item, err = items.Recv()
		if turn := item.GetWorkflowRequest(); turn != nil {
			res, err := task.NewTaskExecutor(registry).ExecuteWorkflow(ctx, api.InstanceID(turn.GetInstanceId()), turn.GetPastEvents(), turn.GetNewEvents(), backend.ExecuteOptions{})
			assert.NoError(a.T, err)
			send("CompleteWorkflowTask", res)
		} else if run := item.GetActivityRequest(); run != nil {
			res, text := &protos.ActivityResponse{InstanceId: run.GetWorkflowInstance().GetInstanceId(), TaskId: run.GetTaskId()}, oneOf(random, "1", oddPayloads)
			if res.Result = wrapperspb.String(text); random.IntN(2) == 0 {
				res.Result, res.FailureDetails = nil, &protos.TaskFailureDetails{ErrorMessage: text}
			}
			send("CompleteActivityTask", res)
		}
	}
}

// With one slot for turns and one for activities, a slot that leaks stops all later instances.
func TestOddInput(t *testing.T) {
	t.Parallel()
	a := startApp(rig.NewMachine(t), "shop", rig.Given{
		Args: []string{"--max-body-size", "64Ki"}, Config: configuration(`{workflow: {maxConcurrentWorkflowInvocations: 1, maxConcurrentActivityInvocations: 1}}`),
	})
	ctx, cancel := context.WithCancel(t.Context())
	var working sync.WaitGroup
	defer working.Wait()
	defer cancel()
	working.Go(func() { a.oddWorker(ctx, rand.New(rand.NewPCG(*oddSeed, 1))) })
	a.Await("the worker is connected", func() bool { return a.workers() == 1 })

	random := rand.New(rand.NewPCG(*oddSeed, 2))
	for i := range *oddInstances {
		id := strings.ReplaceAll(oneOf(random, "order", oddNames), "<a>", "") + fmt.Sprint("-", i)
		_, err := a.hub.StartInstance(a.ctx(), &protos.CreateInstanceRequest{
			InstanceId: id, Name: oneOf(random, "order", oddNames), Input: wrapperspb.String(fmt.Sprint(random.Uint32())),
		})
		if status.Code(err) != codes.InvalidArgument {
			require.NoError(t, err, "%.100q", id)
		}
	}
	var all []workflowapi.Instance
	a.Await("every instance has ended or stalled", func() bool {
		all = nil
		for page := (workflowapi.Page{}); ; {
			page = getJSON[workflowapi.Page](a, workflowapi.Path+"?limit=5&token="+page.Token)
			for _, in := range page.Instances {
				if all = append(all, in); in.Status == "PENDING" || in.Status == "RUNNING" {
					return false
				}
			}
			if page.Token == "" {
				return true
			}
		}
	})
	counts := make(map[string]int)
	for _, in := range all {
		switch counts[in.Status]++; in.Status {
		case "FAILED":
			assert.Contains(t, in.Failure, "cannot be decoded", "%.100q", in.ID)
		case "STALLED":
			waits := getJSON[workflowapi.Explanation](a, workflowapi.InstancePath(in.ID, workflowapi.ExplainPart)).Waits
			assert.Contains(t, fmt.Sprint(waits), "exceeds the limit", "%.100q", in.ID)
			a.Call(http.MethodPost, workflowapi.InstancePath(in.ID, workflowapi.Terminate), "").Is(t, http.StatusNoContent, "")
		}
	}
	t.Log(counts)
	assert.Positive(t, counts["COMPLETED"])
	for _, in := range all {
		_, err := a.hub.PurgeInstances(a.ctx(), &protos.PurgeInstancesRequest{Request: &protos.PurgeInstancesRequest_InstanceId{InstanceId: in.ID}, Force: new(true)})
		require.NoError(t, err, "%.100q", in.ID)
	}
	assert.Empty(t, getJSON[workflowapi.Page](a, workflowapi.Path).Instances)
}

// The worker receives 4 MiB, which is gRPC's default, and connects again at once.
func TestAHistoryOverTheLimitOfTheWorkerStallsOnlyItsInstance(t *testing.T) {
	t.Parallel()
	a := startApp(rig.NewMachine(t), "shop", rig.Given{Args: []string{"--max-body-size", "16Mi"}})
	var breaks atomic.Int32
	var working sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	defer working.Wait()
	defer cancel()
	working.Go(func() {
		for ; ctx.Err() == nil; breaks.Add(1) {
			a.oddWorker(ctx, rand.New(rand.NewPCG(0, 0)))
		}
	})
	a.Await("the worker is connected", func() bool { return a.workers() == 1 })
	a.run("leaf", api.WithInstanceID("large"), api.WithInput(strings.Repeat("x", 5<<20)), api.WithStartTime(time.Now().Add(time.Second)))
	a.waitStatus("large", "STALLED")
	assert.Contains(t, a.history("large")[0].GetExecutionStalled().GetDescription(), "the worker's gRPC channel")
	before := breaks.Load()
	assert.Equal(t, "COMPLETED", a.result(a.run("leaf")))
	assert.Equal(t, before, breaks.Load())
}
