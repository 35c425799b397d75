package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	backlogEventBytes = 1_000_000
	// backlogWork is how long an event takes, so that the sidecar can read faster than the app handles.
	backlogWork = time.Second
)

// backlog publishes large events at /fill/TOPIC/COUNT, and takes events at /events, where each tenth fails once. /handled
// returns how many different events have succeeded.
func backlog(ctx context.Context, address string) error {
	var mu sync.Mutex
	failed := make(map[string]bool)
	handled := make(map[string]bool)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /fill/{topic}/{count}", fill)
	mux.HandleFunc("POST /events", func(w http.ResponseWriter, r *http.Request) {
		if n, err := io.Copy(io.Discard, r.Body); err != nil || n < backlogEventBytes {
			http.Error(w, "the event is incomplete", http.StatusBadRequest)
			return
		}
		time.Sleep(backlogWork)
		id := r.Header.Get("Metadata.number")
		mu.Lock()
		defer mu.Unlock()
		if strings.HasSuffix(id, "0") && !failed[id] {
			failed[id] = true
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		handled[id] = true
	})
	mux.HandleFunc("GET /handled", func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprint(w, len(handled))
	})
	return serve(ctx, address, mux)
}

func fill(w http.ResponseWriter, r *http.Request) {
	count, err := strconv.Atoi(r.PathValue("count"))
	padding := strings.Repeat("x", backlogEventBytes)
	for n := 0; n < count && err == nil; n++ {
		url := fmt.Sprintf("http://localhost:3500/v1.0/publish/scans/%s?metadata.number=%[1]s-%d", r.PathValue("topic"), n)
		_, err = send(r.Context(), http.MethodPost, url, fmt.Sprintf(`{"key":%d,"scan":"%s"}`, n%7, padding))
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}
