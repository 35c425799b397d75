package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/test/helpers/flows"
)

// host hosts the counters, and is a worker for workflows.
func host(ctx context.Context, address string, log io.Writer) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return hostCounters(ctx, address) })
	group.Go(func() error { return flows.Work(ctx, "localhost:50001", log) })
	return group.Wait()
}

// plans are busy for about as long as a rolling update takes, and cannot end before finishWorkflows raises their event.
func plans() (all []flows.Plan) {
	busy := flows.Step{Chain: 30, Work: 500 * time.Millisecond}
	for range 4 {
		for _, first := range []flows.Step{busy, {FanOut: 5, Work: 10 * time.Second}, {Timer: 15 * time.Second}, {Children: []flows.Plan{{busy}}}} {
			all = append(all, flows.Plan{first, {Event: "approval"}, {Chain: 1}})
		}
	}
	return all
}

func ownSidecar() flows.Client {
	return flows.Client{HTTP: new(http.Client), Sidecars: []string{"http://localhost:3500"}}
}

// startWorkflows starts the plans, and prints the argument for finishWorkflows.
func startWorkflows(ctx context.Context, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	round := time.Now().Unix() // With the IDs of a round that has just completed, the starts would be duplicates.
	var started []string
	for i, plan := range plans() {
		ids, err := ownSidecar().Start(ctx, fmt.Sprint("order-", round, "-", i), plan)
		if err != nil {
			return err
		}
		started = append(started, ids[len(ids)-1])
	}
	_, err := fmt.Fprintln(out, strings.Join(started, ","))
	return err
}

// finishWorkflows fails unless all instances end with the right result and a whole history.
func finishWorkflows(ctx context.Context, started string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	all, ids := plans(), strings.Split(started, ",")
	if len(ids) != len(all) {
		return fmt.Errorf("%q does not have %d ids", started, len(all))
	}
	var group errgroup.Group
	for i, plan := range all {
		group.Go(func() error { return ownSidecar().Finish(ctx, ids[i:i+1], plan) })
	}
	return group.Wait()
}
