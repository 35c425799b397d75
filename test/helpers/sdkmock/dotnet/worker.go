package dotnet

import (
	"bytes"
	"context"
	"slices"
	"sync"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// The protocol that we link lacks these fields of Dapr 1.19.
const (
	// capabilities is the encoded field of GetWorkItemsRequest, with STATEFUL_HISTORY and HEALTH_PING.
	capabilities = "\x22\x02\x02\x03"
	// cachedHistoryField belongs to WorkflowRequest, and eventCountField to its value.
	cachedHistoryField, eventCountField = 9, 1
)

// maxActivities limits the activities that run at once.
const maxActivities = 100

// Activity runs any activity of an app. Calls are concurrent.
type Activity func(*protos.ActivityRequest) (result string, err error)

// Work is the worker of the sidecar at a gRPC address. It returns the error that ends its stream, and does not reconnect.
func (all Workflows) Work(ctx context.Context, address string, activity Activity) error {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithUserAgent("grpc-dotnet/2.76.0"))
	if err != nil {
		return err
	}
	defer conn.Close()
	w := worker{hub: protos.NewTaskHubSidecarServiceClient(conn), histories: make(map[string][]*protos.HistoryEvent)}
	hello := new(protos.GetWorkItemsRequest)
	hello.ProtoReflect().SetUnknown([]byte(capabilities))
	stream, err := w.hub.GetWorkItems(ctx, hello, grpc.WaitForReady(true))
	if err != nil {
		return err
	}
	var running sync.WaitGroup
	defer running.Wait()
	slots := make(chan struct{}, maxActivities)
	for {
		item, err := stream.Recv()
		switch {
		case err != nil:
			return err
		case item.GetActivityRequest() != nil:
			running.Go(func() {
				slots <- struct{}{}
				w.runActivity(ctx, item, activity)
				<-slots
			})
		case item.GetWorkflowRequest() != nil:
			if err := w.runTurn(ctx, item, all); err != nil {
				return err
			}
		}
	}
}

// worker ignores the errors of its responses, because the sidecar refuses those that it no longer awaits.
type worker struct {
	hub protos.TaskHubSidecarServiceClient
	// histories has the past events of each instance's last turn.
	histories map[string][]*protos.HistoryEvent
}

func (w worker) runActivity(ctx context.Context, item *protos.WorkItem, activity Activity) {
	req := item.GetActivityRequest()
	res := &protos.ActivityResponse{InstanceId: req.GetWorkflowInstance().GetInstanceId(), TaskId: req.GetTaskId(), CompletionToken: item.GetCompletionToken()}
	if result, err := activity(req); err != nil {
		res.FailureDetails = details(err)
	} else {
		res.Result = wrapperspb.String(result)
	}
	_, _ = w.hub.CompleteActivityTask(ctx, res)
}

// runTurn trusts a cached history that has the expected length.
func (w worker) runTurn(ctx context.Context, item *protos.WorkItem, code Workflows) error {
	req := item.GetWorkflowRequest()
	id := req.GetInstanceId()
	switch expected := req.ProtoReflect().GetUnknown(); {
	case bytes.Equal(expected, cachedHistory(len(w.histories[id]))):
		req.PastEvents = slices.Concat(w.histories[id], req.GetPastEvents())
	case len(expected) > 0:
		stored, err := w.hub.GetInstanceHistory(ctx, &protos.GetInstanceHistoryRequest{InstanceId: id})
		if err != nil {
			return err
		}
		req.PastEvents = stored.GetEvents()
	}
	w.histories[id] = req.GetPastEvents()
	res := code.Turn(req)
	res.CompletionToken = item.GetCompletionToken()
	_, _ = w.hub.CompleteWorkflowTask(ctx, res)
	return nil
}

// cachedHistory returns the field of a request that omits its first events.
func cachedHistory(events int) []byte {
	count := protowire.AppendVarint(protowire.AppendTag(nil, eventCountField, protowire.VarintType), uint64(events))
	return protowire.AppendBytes(protowire.AppendTag(nil, cachedHistoryField, protowire.BytesType), count)
}
