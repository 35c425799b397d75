package main

import (
	"context"
	"net/http"
)

// publishOrder publishes an event through the pod's sidecar.
func publishOrder(ctx context.Context, data string) error {
	_, err := send(ctx, http.MethodPost, "http://localhost:3500/v1.0/publish/events/orders", data)
	return err
}

// takeOrder fails events until the app's state has the key open.
func takeOrder(w http.ResponseWriter, r *http.Request) {
	if open, err := send(r.Context(), http.MethodGet, "http://localhost:3500/v1.0/state/actors/open", ""); err != nil || open == "" {
		http.Error(w, "closed", http.StatusInternalServerError)
	}
}
