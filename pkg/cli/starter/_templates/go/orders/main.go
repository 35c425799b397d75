// Orders takes orders, and runs a workflow for each.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"regexp"

	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/workflow"
	"github.com/dapr/go-sdk/client"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"example.com/shop/internal/web"
)

var validID = regexp.MustCompile(`^[A-Za-z0-9-]{1,64}$`)

type app struct {
	dapr      client.Client
	workflows *workflow.Client
}

func main() {
	dapr, err := client.NewClient()
	if err != nil {
		log.Fatal(err)
	}
	a := app{dapr: dapr, workflows: workflow.NewClient(dapr.GrpcClientConn())}

	registry := workflow.NewRegistry()
	err = errors.Join(
		registry.AddWorkflowN("Checkout", checkout),
		registry.AddActivityN("Charge", a.charge),
		registry.AddActivityN("Announce", a.announce),
		a.workflows.StartWorker(context.Background(), registry),
	)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(web.Serve(map[string]web.Handler{
		"POST /orders":              a.placeOrder,
		"GET /orders/{id}":          a.getOrder,
		"POST /orders/{id}/approve": a.approveOrder,
		"GET /healthz":              web.Healthy,
	}))
}

func (a app) placeOrder(ctx context.Context, r *http.Request) (int, any) {
	var order Order
	if err := json.NewDecoder(r.Body).Decode(&order); err != nil {
		return http.StatusBadRequest, err
	}
	if !validID.MatchString(order.ID) || order.Item == "" || order.Total <= 0 {
		return http.StatusBadRequest, errors.New("an order needs an id (letters, digits or dashes), an item and a positive total")
	}
	// The caller chooses the ID, so a repeated request charges once. This check also covers a late or changed one.
	switch _, err := a.workflows.FetchWorkflowMetadata(ctx, order.ID); {
	case err == nil:
		return http.StatusAccepted, map[string]string{"id": order.ID, "note": "This order exists already. Give a new order another id."}
	case !errors.Is(err, api.ErrInstanceNotFound):
		return http.StatusInternalServerError, err
	}
	_, err := a.workflows.ScheduleWorkflow(ctx, "Checkout", workflow.WithInstanceID(order.ID), workflow.WithInput(order))
	if err != nil && status.Code(err) != codes.AlreadyExists { // A simultaneous request may have started the order.
		return http.StatusInternalServerError, err
	}
	return http.StatusAccepted, map[string]string{"id": order.ID}
}

func (a app) getOrder(ctx context.Context, r *http.Request) (int, any) {
	state, err := a.workflows.FetchWorkflowMetadata(ctx, r.PathValue("id"), workflow.WithFetchPayloads(true))
	if err != nil {
		return statusOf(err), err
	}
	result := json.RawMessage(cmp.Or(state.Output.GetValue(), "null"))
	return http.StatusOK, map[string]any{"status": state.String(), "result": result}
}

func (a app) approveOrder(ctx context.Context, r *http.Request) (int, any) {
	id := r.PathValue("id")
	state, err := a.workflows.FetchWorkflowMetadata(ctx, id)
	if err != nil {
		return statusOf(err), err
	}
	if workflow.WorkflowMetadataIsComplete(state) {
		return http.StatusNotFound, errors.New("no open order has this ID")
	}
	if err := a.workflows.RaiseEvent(ctx, id, "approval", workflow.WithEventPayload(true)); err != nil {
		return statusOf(err), err
	}
	return http.StatusAccepted, map[string]string{"id": id}
}

func statusOf(err error) int {
	if errors.Is(err, api.ErrInstanceNotFound) {
		return http.StatusNotFound
	}
	return http.StatusInternalServerError
}
