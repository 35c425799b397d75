package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/client"
	"github.com/dapr/durabletask-go/task"
	"github.com/dapr/kit/logger"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/flows"
)

const smallEntityBacklog, largeEntityBacklog = 100, 1000

// BenchmarkEntity drains backlogs of raise-or-start for one ID. Small ones run before and after the large one, so that a
// change of the machine's speed affects both sides.
func BenchmarkEntity(b *testing.B) {
	for _, workflow := range []string{"runs", "anew"} {
		b.Run(workflow, func(b *testing.B) {
			withBuild(b, *currentPrograms, func(ctx context.Context, run *bench) {
				h, err := run.workflowHost(ctx, "entity", redisStore)
				require.NoError(b, err)
				booked := h.serveEntities(ctx, b)
				h.drainEntity(ctx, b, workflow, smallEntityBacklog, booked) // warms up
				var small, large entityCost
				const rounds = largeEntityBacklog / smallEntityBacklog
				for round := range rounds {
					if round == rounds/2 {
						large = h.drainEntity(ctx, b, workflow, largeEntityBacklog, booked)
					}
					cost := h.drainEntity(ctx, b, workflow, smallEntityBacklog, booked)
					small.took += cost.took
					small.cpu += cost.cpu
				}
				b.ReportMetric(millis(small.took)/largeEntityBacklog, "ms/event-of-100")
				b.ReportMetric(millis(large.took)/largeEntityBacklog, "ms/event-of-1000")
				b.ReportMetric(large.took.Seconds()/small.took.Seconds(), "times-ms(goal:≤1.5)")
				b.ReportMetric(large.cpu.Seconds()/small.cpu.Seconds(), "times-sidecar-CPU")
			})
		})
	}
}

type entityCost struct{ took, cpu time.Duration }

type payment struct {
	Number int    `json:"number"`
	Text   string `json:"text"`
}

// serveEntities replaces the host's worker. The result gets the number of each payment that an activity books.
func (h *workflowHost) serveEntities(ctx context.Context, b *testing.B) <-chan int {
	b.Helper()
	booked := make(chan int, largeEntityBacklog)
	account := func(c *task.WorkflowContext) (any, error) {
		var p payment
		if err := c.WaitForSingleEvent("payment", -1).Await(&p); err != nil {
			return nil, err
		}
		err := c.CallActivity("book", task.WithActivityInput(p.Number)).Await(nil)
		if c.Name == "anew" {
			c.ContinueAsNew(nil, task.WithKeepUnprocessedEvents())
		}
		return nil, err
	}
	registry := task.NewTaskRegistry()
	require.NoError(b, registry.AddWorkflowN("runs", account))
	require.NoError(b, registry.AddWorkflowN("anew", account))
	require.NoError(b, registry.AddActivityN("book", func(c task.ActivityContext) (any, error) {
		var number int
		err := c.GetInput(&number)
		booked <- number
		return nil, err
	}))
	h.replaceWorker(ctx, b, registry)
	return booked
}

// replaceWorker runs a registry in this process, in place of the host's worker.
func (h *workflowHost) replaceWorker(ctx context.Context, b *testing.B, registry *task.TaskRegistry) {
	b.Helper()
	h.worker.stop()
	conn, err := flows.Dial(h.sidecar.grpc)
	require.NoError(b, err)
	context.AfterFunc(ctx, func() { conn.Close() })
	log := logger.NewLogger("worker")
	log.SetOutput(io.Discard)
	require.NoError(b, client.NewTaskHubGrpcClient(conn, log).StartWorkItemListener(ctx, registry))
}

// drainEntity sends events to a suspended instance, and resumes it. The cost includes both parts.
func (h *workflowHost) drainEntity(ctx context.Context, b *testing.B, workflow string, size int, booked <-chan int) entityCost {
	b.Helper()
	id := instanceID(h.started.Add(1))
	_, err := h.hub.StartInstance(ctx, &protos.CreateInstanceRequest{InstanceId: id, Name: workflow})
	require.NoError(b, err)
	_, err = h.hub.SuspendInstance(ctx, &protos.SuspendRequest{InstanceId: id})
	require.NoError(b, err)
	sent := 0
	raise, err := connectEach(h.sidecar.addr, http.StatusAccepted, func(buffer []byte) []byte {
		body := fmt.Sprintf(`{"number":%d,"text":%q}`, sent, strings.Repeat("x", 1000))
		return appendPost(buffer, h.sidecar.addr, "/v1.0/workflows/dapr/"+id+"/raiseEvent/payment/orStart/"+workflow, body)
	})(ctx, 0)
	require.NoError(b, err)

	cpuBefore, err := cpuTime(h.sidecar.pid())
	require.NoError(b, err)
	began := time.Now()
	for ; sent < size; sent++ {
		require.NoError(b, raise())
	}
	_, err = h.hub.ResumeInstance(ctx, &protos.ResumeRequest{InstanceId: id})
	require.NoError(b, err)
	for want := range size {
		select {
		case number := <-booked:
			require.Equal(b, want, number)
		case <-time.After(time.Minute):
			b.Fatalf("%d of %d events are booked", want, size)
		}
	}
	cpuAfter, err := cpuTime(h.sidecar.pid())
	require.NoError(b, err)
	return entityCost{time.Since(began), cpuAfter - cpuBefore}
}
