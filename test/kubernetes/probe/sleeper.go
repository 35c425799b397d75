package main

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/test/helpers/flows"
)

// sleeper is an app that scales to zero. It works for workflows, takes jobs and calls, and hosts actors of one type. It
// prints the path of each job and call. After POST /retire it does no more work, so only its next pod can.
func sleeper(ctx context.Context, address, actorType string, out io.Writer) error {
	group, ctx := errgroup.WithContext(ctx)
	working, retire := context.WithCancel(ctx)
	defer retire()
	take := func(w http.ResponseWriter, r *http.Request) {
		if working.Err() != nil {
			http.Error(w, "retired", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(out, "took", r.URL.Path)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /dapr/config", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"entities":[%q]}`, actorType) })
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("POST /retire", func(http.ResponseWriter, *http.Request) { retire() })
	mux.HandleFunc("DELETE /actors/", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/actors/", take)
	mux.HandleFunc("POST /job/", take)
	mux.HandleFunc("POST /work", take)
	group.Go(func() error { return serve(ctx, address, mux) })
	group.Go(func() error { return flows.Work(working, "localhost:50001", io.Discard) })
	return group.Wait()
}
