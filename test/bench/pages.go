package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/flows"
)

const pagesTitle = "workflow pages"

// pageGoal limits the time for a page among ten times as many instances, as a multiple.
const pageGoal = 2

// measurePages adds the rows about a page of the list and its counts to the report.
func (b *bench) measurePages(ctx context.Context, r *report) error {
	if err := b.onEachStore(ctx, r, pagesTitle, b.measurePagesOn); err != nil {
		return err
	}
	return b.onEachStore(ctx, r, keyPagesTitle, b.measureKeyPagesOn)
}

func (b *bench) onEachStore(ctx context.Context, r *report, title string, measure func(context.Context, *report, string) error) error {
	if !b.only.MatchString(title) {
		return nil
	}
	for _, database := range []string{redisStore, sqliteStore, postgresStore} {
		err := measure(ctx, r, database)
		if errors.Is(err, exec.ErrNotFound) && database == postgresStore {
			fmt.Fprintf(b.progress, "%s: %s is left out: %v\n", title, database, err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// measurePagesOn has two sidecars with the two numbers of instances, which take turns.
func (b *bench) measurePagesOn(ctx context.Context, r *report, database string) (err error) {
	var (
		sizes    = [2]int{b.finished / 10, b.finished}
		hosts    [2]*workflowHost
		indexing [2]time.Duration
	)
	for i, n := range sizes {
		fmt.Fprintf(b.progress, "%s: %d on %s\n", pagesTitle, n, database)
		if hosts[i], err = b.workflowHost(ctx, fmt.Sprint(pagesTitle, " ", n), database); err != nil {
			return err
		}
		if indexing[i], err = hosts[i].multiply(ctx, n); err != nil {
			return hosts[i].sidecar.failed("create the instances", err)
		}
		if database == postgresStore { // autovacuum does this within a minute, and would run during the measurement
			if err := executeInPostgres(ctx, hosts[i].postgres, "VACUUM ANALYZE"); err != nil {
				return err
			}
		}
	}
	r.workflows = append(r.workflows, []string{
		fmt.Sprintf("add %d existing instances to the index, %s", b.finished, database),
		fmt.Sprintf("%.1f s; a tenth of them: %.1f s", indexing[1].Seconds(), indexing[0].Seconds()), "",
	})
	for _, c := range []struct {
		title string
		query workflowapi.Query
	}{
		{"a page by status", workflowapi.Query{Statuses: []string{"COMPLETED"}}},
		{"a page by name", workflowapi.Query{Name: flows.Name}},
		{"a page by time", workflowapi.Query{CreatedAfter: time.Now().AddDate(0, 0, -1)}},
		{"the counts by status", workflowapi.Query{Limit: 1}},
	} {
		const rounds = 31
		var took [2][]time.Duration
		for range rounds {
			for i, h := range hosts {
				began := time.Now()
				page, err := h.list(ctx, c.query)
				if err == nil && page.Counts["COMPLETED"] < sizes[i] {
					err = fmt.Errorf("the counts are %v of %d instances", page.Counts, sizes[i])
				}
				if err != nil {
					return h.sidecar.failed(c.title, err)
				}
				took[i] = append(took[i], time.Since(began))
			}
		}
		slices.Sort(took[0])
		slices.Sort(took[1])
		median := took[1][rounds/2]
		ratio := float64(median) / float64(took[0][rounds/2])
		r.workflows = append(r.workflows, []string{
			fmt.Sprintf("%s among %d instances, %s", c.title, b.finished, database),
			fmt.Sprintf("%.1f ms, %.1f × among a tenth of them", median.Seconds()*1000, ratio),
			fmt.Sprintf("≤ %d: %s", pageGoal, met(ratio <= pageGoal)),
		})
	}
	return nil
}

func copyInPostgres(ctx context.Context, url, id string, n int) error {
	return executeInPostgres(ctx, url, `WITH one AS MATERIALIZED (SELECT * FROM state WHERE strpos(key, $1) > 0)
		INSERT INTO state (key, value, isbinary) SELECT replace(key, $1, '||' || $2 || md5($1 || n::text) || '||'), value, isbinary FROM generate_series(1, $3) n, one`,
		id, copyPrefix, n)
}

func executeInPostgres(ctx context.Context, url, statement string, args ...any) error {
	db, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer db.Close(ctx)
	_, err = db.Exec(ctx, statement, args...)
	return err
}
