package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// counters is the address of the actors of the type counter, at the pod's sidecar.
const counters = api + "actors/counter/"

// patience is how long an actor may be unavailable.
const patience = time.Minute

// send sends a request to the sidecar, and returns the body of its response.
func send(ctx context.Context, method, url, body string) (string, error) {
	return sendWithin(ctx, callTimeout, method, url, body)
}

func sendWithin(ctx context.Context, timeout time.Duration, method, url, body string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := (&http.Client{Timeout: timeout}).Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	response, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s: %s", resp.Status, response)
	}
	return string(response), err
}

// hostCounters hosts counters. The method add and every reminder add one, the method start
// registers a reminder, forward reads other counters, and all methods return the count.
func hostCounters(ctx context.Context, address string) error {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /dapr/config", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"entities":["counter"]}`)
	})
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /page", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close") // only a new connection shows that the pod has left its Service
	})
	mux.HandleFunc("POST /orders", takeOrder)
	mux.HandleFunc("DELETE /actors/counter/{id}", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/actors/counter/{id}/method/think", think)
	mux.HandleFunc("/actors/counter/{id}/method/{method...}", func(w http.ResponseWriter, r *http.Request) {
		n, err := turn(r.Context(), counters+r.PathValue("id"), r.PathValue("method"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprint(w, n)
	})
	return serve(ctx, address, mux)
}

func turn(ctx context.Context, actor, method string) (int, error) {
	stored, err := send(ctx, http.MethodGet, actor+"/state/n", "")
	if err != nil {
		return 0, err
	}
	n, _ := strconv.Atoi(stored) // a new actor has no state
	switch method {
	case "start":
		_, err = send(ctx, http.MethodPost, actor+"/reminders/tick", `{"period":"1s"}`)
	case "forward":
		err = forward(ctx, actor)
	case "add", "remind/tick":
		n++
		_, err = send(ctx, http.MethodPost, actor+"/state", fmt.Sprintf(`[{"operation":"upsert","request":{"key":"n","value":%d}}]`, n))
	}
	return n, err
}

// callCounter calls a method of a counter until it succeeds.
func callCounter(ctx context.Context, id, method string) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		response, err := send(ctx, http.MethodPost, counters+id+"/method/"+method, "")
		if err == nil {
			return strconv.Atoi(response)
		}
		if !pauses(ctx) {
			return 0, err
		}
	}
}

// count adds to ten counters in turn until the context ends, and prints what load prints. A
// call fails if its counter stays unavailable, or has lost an increment.
func count(ctx context.Context, out io.Writer) error {
	var counts [10]int
	var calls, failures int
	var slowest time.Duration
	for printed := time.Now(); pauses(ctx); {
		calls++
		id, begin := calls%len(counts), time.Now()
		n, err := callCounter(ctx, strconv.Itoa(id), "add")
		if err == nil {
			if n <= counts[id] {
				err = fmt.Errorf("counter %d is %d after %d", id, n, counts[id])
			}
			counts[id] = n
		}
		if err != nil && ctx.Err() == nil {
			failures++
			fmt.Fprintf(out, "failed: call %d: %v\n", calls, err)
		}
		slowest = max(slowest, time.Since(begin))
		if time.Since(printed) > time.Second {
			printed = time.Now()
			fmt.Fprintf(out, "calls %d failures %d slowest %s\n", calls, failures, slowest.Round(time.Millisecond))
		}
	}
	return nil
}
