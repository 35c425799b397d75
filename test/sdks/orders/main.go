// Command orders is a worker whose workflow "order" runs the activities in its arguments, and then waits. See
// check_test.go. Three arguments are no activities: "crash" and "hang" do that if the input is the same word, and
// "eager" uses the sidecar before the worker starts. The variable SLOW delays each turn.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dapr/dapr/pkg/proto/common/v1"
	"github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/dapr/durabletask-go/workflow"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/test/helpers/flows"
)

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	time.Sleep(time.Hour)
}

func run(ctx context.Context, steps []string) error {
	r := workflow.NewRegistry()
	errs := []error{r.AddWorkflowN("order", order(steps)), r.AddWorkflowN("parent", parent), r.AddWorkflowN("child", child)}
	errs = append(errs, r.AddWorkflowN("load", load), r.AddWorkflowN("persist", persist), r.AddActivityN("stuck", activity("stuck")), r.AddActivityN("late", late()))
	if version := os.Getenv("VERSION"); version != "" {
		errs = append(errs, r.AddVersionedWorkflowN("refund", version, true, order(nil)))
	}
	for _, step := range steps {
		name := strings.TrimPrefix(step, "?")
		errs = append(errs, r.AddActivityN(name, activity(name)))
	}
	conn, err := flows.Dial("127.0.0.1:" + os.Getenv("DAPR_GRPC_PORT"))
	if err := errors.Join(append(errs, err)...); err != nil {
		return err
	}
	if slices.Contains(steps, "eager") {
		if err := useSidecar(ctx, conn); err != nil {
			return err
		}
	}
	return workflow.NewClient(conn).StartWorker(ctx, r)
}

func order(steps []string) workflow.Workflow {
	return func(ctx *workflow.WorkflowContext) (any, error) {
		var item string
		if err := ctx.GetInput(&item); err != nil {
			return nil, err
		}
		if os.Getenv("SLOW") != "" {
			time.Sleep(20 * time.Millisecond)
		}
		for _, step := range steps {
			switch name, patched := strings.CutPrefix(step, "?"); {
			case step == "crash" && item == step:
				panic("no \x1b[2Jstock")
			case step == "hang" && item == step:
				time.Sleep(time.Hour)
			case step == "crash", step == "hang", step == "eager", patched && !ctx.IsPatched(step):
			default:
				if err := ctx.CallActivity(name, workflow.WithActivityInput(item)).Await(nil); err != nil {
					return nil, err
				}
			}
		}
		return nil, ctx.WaitForExternalEvent("approval", -1).Await(nil)
	}
}

// activity notes each run, and never ends if its input is its name.
func activity(name string) workflow.Activity {
	return func(ctx workflow.ActivityContext) (any, error) {
		ran, err := os.OpenFile(os.Getenv("RAN"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		if err != nil {
			return nil, err
		}
		_, err = fmt.Fprintln(ran, name)
		var item string
		if err = errors.Join(err, ran.Close(), ctx.GetInput(&item)); item == name {
			time.Sleep(time.Hour)
		}
		return nil, err
	}
}

// persist retries an activity that times out, and catches the failure of another. See timeout_test.go.
func persist(ctx *workflow.WorkflowContext) (any, error) {
	var result string
	policy := &workflow.RetryPolicy{MaxAttempts: 100, InitialRetryInterval: time.Millisecond}
	if err := ctx.CallActivity("late", workflow.WithActivityRetryPolicy(policy)).Await(&result); err != nil {
		return nil, err
	}
	return fmt.Sprint(result, " ", ctx.CallActivity("stuck", workflow.WithActivityInput("stuck")).Await(nil)), nil
}

// late returns an activity whose first run ends when the second one has begun.
func late() workflow.Activity {
	var runs atomic.Int32
	retried := make(chan struct{})
	return func(workflow.ActivityContext) (any, error) {
		switch runs.Add(1) {
		case 1:
			<-retried
			return "late", nil
		case 2:
			close(retried)
		}
		return "retried", nil
	}
}

func parent(ctx *workflow.WorkflowContext) (any, error) {
	return nil, ctx.CallChildWorkflow("child", workflow.WithChildWorkflowInstanceID("child"), workflow.WithHistoryPropagation(workflow.PropagateOwnHistory())).Await(nil)
}

func child(ctx *workflow.WorkflowContext) (any, error) {
	if ctx.GetPropagatedHistory() == nil {
		return nil, errors.New("the history of the parent is missing")
	}
	return nil, ctx.WaitForExternalEvent("approval", -1).Await(nil)
}

// useSidecar saves a key, starts a workflow, and fails if it can read a secret.
func useSidecar(ctx context.Context, conn *grpc.ClientConn) error {
	api := runtime.NewDaprClient(conn)
	if _, err := api.SaveState(ctx, &runtime.SaveStateRequest{StoreName: "store", States: []*common.StateItem{{Key: "eager", Value: []byte("1")}}}); err != nil {
		return err
	}
	if _, err := api.GetSecret(ctx, &runtime.GetSecretRequest{StoreName: "secrets", Key: "password"}); err == nil {
		return errors.New("the secret store is real")
	}
	_, err := workflow.NewClient(conn).ScheduleWorkflow(ctx, "order", workflow.WithInput("tea"))
	return err
}
