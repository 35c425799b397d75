package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
)

// api is the HTTP API of the pod's sidecar.
const api = "http://localhost:3500/v1.0/"

// shop responds to calls, and publishes an event or schedules a job when it is asked to. It reports each event and job
// that it gets to the traffic's server at the URL traffic.
func shop(ctx context.Context, protocol, address, traffic string) error {
	mux := http.NewServeMux()
	handle := func(pattern string, do func(r *http.Request, id string) (url, body string, err error)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			url, body, err := do(r, r.PathValue("id"))
			if err == nil {
				_, err = send(r.Context(), http.MethodPost, url, body)
			}
			if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		})
	}
	mux.HandleFunc("/order", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	handle("POST /publish/{id}", func(_ *http.Request, id string) (string, string, error) {
		return api + "publish/events/orders", strconv.Quote(id), nil
	})
	handle("POST /schedule/{id}", func(_ *http.Request, id string) (string, string, error) {
		// The delay keeps jobs waiting in the scheduler at every moment.
		return api + "jobs/" + id, `{"dueTime":"3s","failurePolicy":{"constant":{"interval":"1s"}}}`, nil
	})
	handle("POST /repeat/{id}/{period}", func(r *http.Request, id string) (string, string, error) {
		return api + "jobs/" + id, fmt.Sprintf(`{"schedule":"@every %s"}`, r.PathValue("period")), nil
	})
	handle("POST /job/{id}", func(_ *http.Request, id string) (string, string, error) {
		return traffic + "/arrived/jobs/" + id, "", nil
	})
	handle("POST /event", func(r *http.Request, _ string) (string, string, error) {
		var event struct{ Data string }
		if err := json.NewDecoder(r.Body).Decode(&event); err != nil {
			return "", "", fmt.Errorf("read the event: %w", err)
		}
		return traffic + "/arrived/events/" + event.Data, "", nil
	})
	if protocol == "grpc" {
		return serveGRPC(ctx, address, mux)
	}
	return serve(ctx, address, mux)
}
