package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/flows"
)

const keyPagesTitle = "pages by key"

// keyPageGoal limits the time for a page by key, as a multiple of that for a page by status.
const keyPageGoal = 1.5

// keyByLength gives a chain of activities its length as its key.
const keyByLength = `{apiVersion: dapr.io/v1alpha1, kind: Configuration, metadata: {name: keys}, spec: {workflow: {keys: [{name: ` + flows.Name + `, key: "input[0].chain"}]}}}`

// measureKeyPagesOn compares pages by key with a page by status. The oldest hundredth of the instances has the key "1", and
// the rest has "2".
func (b *bench) measureKeyPagesOn(ctx context.Context, r *report, database string) error {
	fmt.Fprintf(b.progress, "%s: %d on %s\n", keyPagesTitle, b.finished, database)
	config := filepath.Join(b.home, "keys.yaml")
	if err := os.WriteFile(config, []byte(keyByLength), 0o600); err != nil {
		return err
	}
	h, err := b.workflowHost(ctx, keyPagesTitle, database, "--config", config)
	if err != nil {
		return err
	}
	few := b.finished / 100
	if err := h.addTwoKeys(ctx, few, b.finished-few); err != nil {
		return h.sidecar.failed("create the instances", err)
	}
	const rounds = 31
	pages := []struct {
		title string
		query workflowapi.Query
		// least is the smallest total that is right.
		least, rounds int
		took          []time.Duration
	}{
		{title: "status", query: workflowapi.Query{Statuses: []string{"COMPLETED"}}, least: b.finished, rounds: rounds},
		{title: "a rare key", query: workflowapi.Query{Key: "1"}, least: few, rounds: rounds},
		{title: "a common key", query: workflowapi.Query{Key: "2"}, least: b.finished - few, rounds: rounds},
		{title: "a prefix of the ID", query: workflowapi.Query{IDPrefix: "order-"}, least: 2, rounds: 3}, // It reads the whole index.
	}
	for round := range rounds {
		for i := range pages {
			p, began := &pages[i], time.Now()
			if round >= p.rounds {
				continue
			}
			page, err := h.list(ctx, p.query)
			if err == nil && (page.Total < p.least || !p.query.Honored(page)) {
				err = fmt.Errorf("it has a wrong instance, or the total %d is below %d", page.Total, p.least)
			}
			if err != nil {
				return h.sidecar.failed("a page by "+p.title, err)
			}
			p.took = append(p.took, time.Since(began))
		}
	}
	median := func(took []time.Duration) float64 {
		return slices.Sorted(slices.Values(took))[len(took)/2].Seconds() * 1000
	}
	baseline := median(pages[0].took)
	for _, p := range pages[1:] {
		ratio, goal := median(p.took)/baseline, ""
		if p.query.Key != "" {
			goal = fmt.Sprintf("≤ %.1f: %s", keyPageGoal, met(ratio <= keyPageGoal))
		}
		r.workflows = append(r.workflows, []string{
			fmt.Sprintf("a page by %s among %d instances, %s", p.title, b.finished, database),
			fmt.Sprintf("%.1f ms, %.1f × a page by status (%.1f ms)", median(p.took), ratio, baseline), goal,
		})
	}
	return nil
}

// addTwoKeys copies the host's first instance, and then a chain of two activities.
func (h *workflowHost) addTwoKeys(ctx context.Context, first, second int) error {
	if err := h.copyLast(ctx, first); err != nil {
		return err
	}
	if _, err := send(ctx, h.chain(2), 1, 0); err != nil {
		return err
	}
	if _, err := h.multiply(ctx, second); err != nil || h.postgres == "" {
		return err
	}
	return executeInPostgres(ctx, h.postgres, "VACUUM ANALYZE") // autovacuum would run during the measurement
}
