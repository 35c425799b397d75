package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

// worker serves an app for "dapr run --join", in a pod or on the test's machine. Before it responds to a call of /work or
// an event of the topic, it posts "ID NAME" to the URL report. It also keeps the reports of others, in /reports.
func worker(ctx context.Context, address, name, topic, report string) error {
	var (
		mu      sync.Mutex
		reports []string
	)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /dapr/subscribe", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `[{"pubsubname":"events","topic":%q,"route":"/work"}]`, topic)
	})
	mux.HandleFunc("POST /work", func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Data string } // a call has the shape of a CloudEvent
		err := json.NewDecoder(r.Body).Decode(&body)
		if err == nil {
			_, err = send(r.Context(), http.MethodPost, report, body.Data+" "+name)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	mux.HandleFunc("POST /reports", func(_ http.ResponseWriter, r *http.Request) {
		line, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		reports = append(reports, string(line))
	})
	mux.HandleFunc("GET /reports", func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprint(w, strings.Join(reports, "\n"))
	})
	mux.HandleFunc("GET /name", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, name) })
	mux.HandleFunc("GET /repeat/{n}/{app}/{session}", repeat)
	server := &http.Server{Addr: address, Handler: mux, ReadHeaderTimeout: callTimeout}
	stopped := make(chan error, 1)
	defer context.AfterFunc(ctx, func() {
		time.Sleep(time.Second) // for the calls that the sidecar still has
		stopped <- server.Shutdown(context.WithoutCancel(ctx))
	})()
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return <-stopped
}

// repeat calls a session n times through the pod's sidecar, and fails if another process responds.
func repeat(w http.ResponseWriter, r *http.Request) {
	n, err := strconv.Atoi(r.PathValue("n"))
	for ; n > 0 && err == nil; n-- {
		err = callSession(r.Context(), r.PathValue("app"), r.PathValue("session"))
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func callSession(ctx context.Context, app, session string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost:3500/v1.0/invoke/"+app+"/method/name", nil)
	if err != nil {
		return err
	}
	req.Header.Set("Baggage", "dapr-session="+session)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	name, err := io.ReadAll(resp.Body)
	if err == nil && string(name) != session {
		err = fmt.Errorf("the response is %s: %s", resp.Status, name)
	}
	return err
}
