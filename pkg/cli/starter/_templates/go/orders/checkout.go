package main

import (
	"errors"
	"log"
	"time"

	"github.com/dapr/durabletask-go/task"
	"github.com/dapr/durabletask-go/workflow"

	"example.com/shop/internal/web"
)

const approvalLimit = 1000

type Order struct {
	ID    string `json:"id"`
	Item  string `json:"item"`
	Total int    `json:"total"`
}

type Sale struct {
	OrderID string `json:"orderId"`
	Item    string `json:"item"`
	Total   int    `json:"total"`
}

// checkout is a workflow. Its code is replayed after each step, so all I/O belongs in activities.
func checkout(ctx *workflow.WorkflowContext) (any, error) {
	var order Order
	if err := ctx.GetInput(&order); err != nil {
		return nil, err
	}
	if order.Total > approvalLimit {
		if !ctx.IsReplaying() {
			log.Printf("Order %s needs an approval", order.ID)
		}
		err := ctx.WaitForExternalEvent("approval", 72*time.Hour).Await(nil)
		if errors.Is(err, task.ErrTaskCanceled) {
			return "expired", nil
		}
		if err != nil {
			return nil, err
		}
	}

	sale := Sale{OrderID: order.ID, Item: order.Item, Total: order.Total}
	if err := ctx.CallActivity("Charge", workflow.WithActivityInput(sale)).Await(nil); err != nil {
		return nil, err
	}
	if err := ctx.CallActivity("Announce", workflow.WithActivityInput(sale)).Await(nil); err != nil {
		return nil, err
	}
	return "paid", nil
}

// charge is an activity. It can run twice, so the order's ID is the key of the charge. config.yaml sets the retries.
func (a app) charge(activity workflow.ActivityContext) (any, error) {
	var sale Sale
	if err := activity.GetInput(&sale); err != nil {
		return nil, err
	}
	ctx := web.InTrace(activity.Context(), activity.GetTraceContext().GetTraceParent())
	_, err := a.dapr.InvokeMethodWithCustomContent(ctx, "billing", "charges/"+sale.OrderID, "PUT", "application/json", sale)
	return nil, err
}

func (a app) announce(activity workflow.ActivityContext) (any, error) {
	var sale Sale
	if err := activity.GetInput(&sale); err != nil {
		return nil, err
	}
	ctx := web.InTrace(activity.Context(), activity.GetTraceContext().GetTraceParent())
	return nil, a.dapr.PublishEvent(ctx, "pubsub", "sales", sale)
}
