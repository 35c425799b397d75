package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/dapr/durabletask-go/workflow"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// runWorkflows connects a worker with four workflows. "greet" passes its input to an activity, which fails for
// "nobody". "wait" makes its input the custom status, and returns the data of the event "go". "parent" runs "wait" as
// the child ID-child. "relay" calls the app "back" in an activity, until that succeeds.
func runWorkflows() {
	r := workflow.NewRegistry()
	check(r.AddActivityN("hello", func(ctx workflow.ActivityContext) (any, error) {
		var name string
		if err := ctx.GetInput(&name); err != nil || name == "nobody" {
			return nil, errors.Join(err, errors.New("nobody is \x1b[2Jthere"))
		}
		return "hello " + name, nil
	}))
	check(r.AddWorkflowN("greet", func(ctx *workflow.WorkflowContext) (out any, err error) {
		var name string
		if err = ctx.GetInput(&name); err == nil {
			err = ctx.CallActivity("hello", workflow.WithActivityInput(name)).Await(&out)
		}
		return out, err
	}))
	check(r.AddWorkflowN("wait", func(ctx *workflow.WorkflowContext) (out any, err error) {
		var status string
		if err = ctx.GetInput(&status); err == nil {
			ctx.SetCustomStatus(status)
			err = ctx.WaitForExternalEvent("go", -1).Await(&out)
		}
		return out, err
	}))
	check(r.AddWorkflowN("parent", func(ctx *workflow.WorkflowContext) (any, error) {
		return nil, ctx.CallChildWorkflow("wait", workflow.WithChildWorkflowInstanceID(ctx.ID()+"-child")).Await(nil)
	}))
	check(r.AddActivityN("call", func(workflow.ActivityContext) (any, error) {
		if code := status(http.MethodPost, "/v1.0/invoke/back/method/call/relayed", ""); code != http.StatusOK {
			return nil, fmt.Errorf("the call has failed with the status %d", code)
		}
		return "relayed", nil
	}))
	check(r.AddWorkflowN("relay", func(ctx *workflow.WorkflowContext) (any, error) {
		retries := &workflow.RetryPolicy{MaxAttempts: 100, InitialRetryInterval: time.Second, BackoffCoefficient: 1}
		return nil, ctx.CallActivity("call", workflow.WithActivityRetryPolicy(retries)).Await(nil)
	}))
	conn, err := grpc.NewClient("127.0.0.1:"+os.Getenv("DAPR_GRPC_PORT"),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	check(err)
	check(workflow.NewClient(conn).StartWorker(context.Background(), r))
	fmt.Println("working")
}

// sleepAMonth starts a workflow that sleeps for 30 days, and waits for its end.
func sleepAMonth() {
	r := workflow.NewRegistry()
	check(r.AddWorkflowN("sleep", func(ctx *workflow.WorkflowContext) (any, error) {
		return nil, ctx.CreateTimer(30 * 24 * time.Hour).Await(nil)
	}))
	conn, err := grpc.NewClient("127.0.0.1:"+os.Getenv("DAPR_GRPC_PORT"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(err)
	client := workflow.NewClient(conn)
	check(client.StartWorker(context.Background(), r))
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	id, err := client.ScheduleWorkflow(ctx, "sleep")
	check(err)
	_, err = client.WaitForWorkflowCompletion(ctx, id)
	check(err)
	fmt.Println("woke up")
}
