package main

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/redis/go-redis/v9"
	_ "modernc.org/sqlite" // to copy rows

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

const finishedTitle = "finished workflows"

// linearGoal limits the time for ten times as many instances, as a multiple.
const linearGoal = 12

// measureFinished adds the rows about "dapr workflow list --limit 0" and "purge --all" to the report. It uses the CLI
// beside the sidecar.
func (b *bench) measureFinished(ctx context.Context, r *report) error {
	cli := filepath.Join(filepath.Dir(b.daprd), "dapr")
	if _, err := os.Stat(cli); errors.Is(err, fs.ErrNotExist) || !b.only.MatchString(finishedTitle) {
		return nil // a build of the sidecar alone has no such rows
	}
	commands := [][]string{{"list", "--limit", "0", "--output", "ids"}, {"purge", "--all"}}
	for _, database := range []string{redisStore, sqliteStore} {
		h, err := b.workflowHost(ctx, finishedTitle, database)
		if err != nil {
			return err
		}
		var took, cpu [2][2]time.Duration // by command and size
		var peak [2]memory                // by command, at the larger size
		for size, n := range []int{b.finished / 10, b.finished} {
			fmt.Fprintf(b.progress, "%s: %d on %s\n", finishedTitle, n, database)
			if _, err := h.multiply(ctx, n); err != nil {
				return h.sidecar.failed("create the instances", err)
			}
			for c, args := range commands {
				before, _ := cpuTime(h.sidecar.pid()) // if it has ended, the command fails
				began := time.Now()
				if peak[c], err = h.sidecar.peakUntil(ctx, func(ctx context.Context) error { return b.onAll(ctx, cli, h.appID, args, copyPrefix, n) }); err != nil {
					return h.sidecar.failed("dapr workflow "+args[0], err)
				}
				after, _ := cpuTime(h.sidecar.pid())
				took[c][size], cpu[c][size] = time.Since(began), after-before
			}
			if _, err := send(ctx, h.chain(1), 1, 0); err != nil { // the next one to copy
				return err
			}
		}
		for c, args := range commands {
			ratio := float64(took[c][1]) / float64(took[c][0])
			r.workflows = append(r.workflows, []string{
				fmt.Sprintf("%s %d %s, %s", args[0], b.finished, finishedTitle, database),
				fmt.Sprintf("%.1f s, %.1f × a tenth of them (sidecar: %.1f × the CPU, at most %s)", took[c][1].Seconds(), ratio, float64(cpu[c][1])/float64(cpu[c][0]), peak[c]),
				fmt.Sprintf("≤ %d: %s", linearGoal, met(ratio <= linearGoal)),
			})
		}
	}
	return nil
}

// onAll runs a command of "dapr workflow" that must print a text for each of n instances.
func (b *bench) onAll(ctx context.Context, cli, appID string, args []string, text string, n int) error {
	cmd := command(ctx, cli, append([]string{"workflow", "--app-id", appID}, args...)...)
	cmd.Env = append(os.Environ(), "HOME="+b.home)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out[max(0, len(out)-1000):])
	}
	if lines := bytes.Count(out, []byte(text)); lines != n {
		return fmt.Errorf("it has named %d instances of %d", lines, n)
	}
	return nil
}

const copyPrefix = "copy-"

// multiply lets the database make n copies of the last instance. To run as many would take minutes. It returns how
// long the sidecar then takes to add them to its index.
func (h *workflowHost) multiply(ctx context.Context, n int) (indexing time.Duration, err error) {
	err = h.copyLast(ctx, n)
	began := time.Now()
	if err == nil {
		_, err = h.list(ctx, workflowapi.Query{Reindex: true})
	}
	return time.Since(began), err
}

func (h *workflowHost) copyLast(ctx context.Context, n int) error {
	id := fmt.Sprintf("||order-%d||", h.started.Load())
	switch {
	case h.redis != nil:
		return copyInRedis(ctx, h.redis.addr, id, n)
	case h.postgres != "":
		return copyInPostgres(ctx, h.postgres, id, n)
	}
	return copyInSQLite(ctx, h.file, id, n)
}

func copyInRedis(ctx context.Context, addr, id string, n int) error {
	client := redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: -1})
	defer client.Close()
	keys, err := client.Keys(ctx, "*"+id+"*").Result()
	const step = 1000 // the server responds to nobody during a script
	for first := 0; err == nil && first < n; first += step {
		err = client.Eval(ctx, `for i = ARGV[3], ARGV[4] do
			local id = "||" .. ARGV[2] .. string.sub(redis.sha1hex(ARGV[1] .. i), 10) .. "||"
			for _, key in ipairs(KEYS) do
				local from, to = string.find(key, ARGV[1], 1, true)
				redis.call("COPY", key, string.sub(key, 1, from - 1) .. id .. string.sub(key, to + 1))
			end
		end return 0`, keys, id, copyPrefix, first, min(first+step, n)-1).Err()
	}
	return err
}

func copyInSQLite(ctx context.Context, file, id string, n int) error {
	db, err := sql.Open("sqlite", file+"?_pragma=busy_timeout(10000)&_pragma=cache_size(-300000)")
	if err != nil {
		return err
	}
	defer db.Close()
	_, err = db.ExecContext(ctx, `WITH RECURSIVE
			ids(n, id) AS MATERIALIZED (SELECT 1, hex(randomblob(15)) UNION ALL SELECT n + 1, hex(randomblob(15)) FROM ids WHERE n < ?3),
			one AS MATERIALIZED (SELECT * FROM state WHERE instr(key, ?1))
		INSERT INTO state (key, value, is_binary, etag) SELECT replace(key, ?1, '||' || ?2 || id || '||'), value, is_binary, etag FROM ids CROSS JOIN one`,
		id, copyPrefix, n)
	return err
}
