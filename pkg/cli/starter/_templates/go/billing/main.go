// Billing charges for orders, and writes an invoice for each sale.
//
// Calls and events can arrive twice. Both handlers write under the order's ID, so a repeat changes nothing.
// Give that ID to a real payment provider as the idempotency key.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"

	"github.com/dapr/go-sdk/client"

	"example.com/shop/internal/web"
)

const store = "statestore"

type Sale struct {
	OrderID string `json:"orderId"`
	Item    string `json:"item"`
	Total   int    `json:"total"`
}

type app struct {
	dapr client.Client
}

func main() {
	dapr, err := client.NewClient()
	if err != nil {
		log.Fatal(err)
	}
	a := app{dapr: dapr}
	log.Fatal(web.Serve(map[string]web.Handler{
		"GET /dapr/subscribe": subscribe,
		"PUT /charges/{id}":   a.charge,
		"POST /sales":         a.writeInvoice,
		"GET /invoices/{id}":  a.getInvoice,
		"GET /healthz":        web.Healthy,
	}))
}

func subscribe(context.Context, *http.Request) (int, any) {
	return http.StatusOK, []map[string]string{{"pubsubname": "pubsub", "topic": "sales", "route": "/sales"}}
}

func (a app) charge(ctx context.Context, r *http.Request) (int, any) {
	var sale Sale
	if err := json.NewDecoder(r.Body).Decode(&sale); err != nil {
		return http.StatusBadRequest, err
	}
	if err := a.save(ctx, "charge-"+r.PathValue("id"), sale.Total); err != nil {
		return http.StatusInternalServerError, err
	}
	return http.StatusOK, nil
}

func (a app) writeInvoice(ctx context.Context, r *http.Request) (int, any) {
	var event struct{ Data Sale } // a CloudEvent
	if err := json.NewDecoder(r.Body).Decode(&event); err != nil {
		return http.StatusBadRequest, err
	}
	sale := event.Data
	if err := a.save(ctx, "invoice-"+sale.OrderID, sale); err != nil {
		return http.StatusInternalServerError, err // The event is delivered again.
	}
	log.Printf("Invoice for order %s: %s, %d", sale.OrderID, sale.Item, sale.Total)
	return http.StatusOK, nil
}

func (a app) getInvoice(ctx context.Context, r *http.Request) (int, any) {
	invoice, err := a.dapr.GetState(ctx, store, "invoice-"+r.PathValue("id"), nil)
	if err != nil {
		return http.StatusInternalServerError, err
	}
	if len(invoice.Value) == 0 {
		return http.StatusNotFound, errors.New("no invoice has this ID")
	}
	return http.StatusOK, json.RawMessage(invoice.Value)
}

func (a app) save(ctx context.Context, key string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return a.dapr.SaveState(ctx, store, key, data, nil)
}
