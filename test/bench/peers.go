package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// peerTurn is long enough for each of 32 callers to run several workflows.
	peerTurn = 2 * time.Second
	// peerWarmUp lets Node compile the SDKs.
	peerWarmUp = 4 * time.Second
	// spanDelay covers the second for which a sidecar holds a turn's last spans, and the time to store them.
	spanDelay = 1200 * time.Millisecond
)

const restateTitle, dbosTitle = "Restate", "DBOS on PostgreSQL"

// These goals of the setup of "dapr init" hold with the most callers.
const (
	// writtenGoal is the most bytes that the sidecar should write for a step.
	writtenGoal = 10_000
	// tracesGoal is the most CPU time that traces should add to a step, in percent.
	tracesGoal = 8
)

// contender is a workflow engine with its app.
type contender struct {
	title string
	app   *process
	// engine and database are the processes whose CPU time counts. engine includes app if the engine is a library. Its
	// first process stores the steps, unless there is a database.
	engine, database []*process
	// peer is the title of the contender to compare with, and goal the most that this one should need of its CPU time.
	peer string
	goal float64
	// traced says that the sidecar sends all spans to the local service, which listens at the address collector.
	traced    bool
	collector string
	// untraced is the title of the contender that differs from a traced one only in that.
	untraced string
}

// failed stops the contender, and adds the logs of its app and its engine to err.
func (c *contender) failed(err error) error {
	err = c.app.failed(c.title, err)
	for _, p := range c.engine {
		if p != c.app {
			p.stop()
			err = fmt.Errorf("%w\n%s", err, &p.log)
		}
	}
	return err
}

// effort is what a contender has done and spent.
type effort struct {
	steps                          int
	elapsed, engine, database, app time.Duration
	written                        int64 // bytes, by the process that stores the steps
}

// cpu returns the CPU time of a step in the engine and its database.
func (e effort) cpu() time.Duration { return e.perStep(e.engine + e.database) }

func (e effort) perStep(d time.Duration) time.Duration { return d / time.Duration(e.steps) }

// comparePeers runs the same workflow from Node on our engine, Restate, Temporal and DBOS. They take turns, so that a
// change in the load of the machine meets all. other is another build of ours, or nil.
func (b *bench) comparePeers(ctx context.Context, other *bench, out io.Writer) error {
	contenders, err := b.contenders(ctx, other)
	if err != nil {
		return err
	}
	for _, c := range contenders {
		if _, err := c.run(ctx, slices.Max(b.connections), peerWarmUp); err != nil {
			return c.failed(err)
		}
	}
	rows := [][]string{{"engine", "callers", "steps/s", "engine's CPU/step", "of that, the database", "× peer", "goal", "app's CPU/step", "written/step", "traces add"}}
	for _, callers := range b.connections {
		fmt.Fprintf(b.progress, "workflow engines, %d callers\n", callers)
		efforts := make(map[string]effort)
		for range max(b.duration/peerTurn, 1) {
			for _, c := range contenders {
				if efforts[c.title], err = c.measure(ctx, callers, efforts[c.title]); err != nil {
					return c.failed(err)
				}
			}
		}
		for _, c := range contenders {
			if err := c.checkTraces(ctx); err != nil {
				return c.failed(err)
			}
			rows = append(rows, c.row(callers, callers == slices.Max(b.connections), efforts))
		}
	}
	var text strings.Builder
	table(&text, rows)
	fmt.Fprintf(&text, "\nWorkflows have %d steps. DBOS is a library, so its app counts as its engine. The stores of SQLite, Restate and Temporal are part of their engines.\n", shortChain)
	fmt.Fprintln(&text, "Packages:", strings.Join(peerPackages, ", "))
	_, err = io.WriteString(out, text.String())
	return err
}

func (c *contender) row(callers int, hasGoal bool, efforts map[string]effort) []string {
	e := efforts[c.title]
	var database, ratio, goal, written, traces string
	if c.database != nil {
		database = micros(e.perStep(e.database))
	} else {
		bytes := float64(e.written) / float64(e.steps)
		written = fmt.Sprintf("%.1f KB", bytes/1000)
		if hasGoal && c.traced && c.goal > 0 {
			written += fmt.Sprintf(", ≤ %d: %s", writtenGoal/1000, met(bytes <= writtenGoal))
		}
	}
	if untraced, ok := efforts[c.untraced]; ok {
		percent := 100 * (float64(e.cpu())/float64(untraced.cpu()) - 1)
		traces = fmt.Sprintf("%.0f %%", percent)
		if hasGoal && c.goal > 0 {
			traces += fmt.Sprintf(", ≤ %d: %s", tracesGoal, met(percent <= tracesGoal))
		}
	}
	if peer, ok := efforts[c.peer]; ok {
		times := float64(e.cpu()) / float64(peer.cpu())
		ratio = fmt.Sprintf("%.2f", times)
		if hasGoal && c.goal > 0 {
			goal = fmt.Sprintf("≤ %.3g: %s", c.goal, met(times <= c.goal))
		}
	}
	rate := fmt.Sprintf("%.0f", float64(e.steps)/e.elapsed.Seconds())
	return []string{c.title, strconv.Itoa(callers), rate, micros(e.cpu()), database, ratio, goal, micros(e.perStep(e.app)), written, traces}
}

// measure adds one turn to an effort. A median of turns would leave out rare work, such as a checkpoint.
func (c *contender) measure(ctx context.Context, callers int, e effort) (effort, error) {
	add := func(sign int) error {
		for total, processes := range map[*time.Duration][]*process{&e.engine: c.engine, &e.database: c.database, &e.app: {c.app}} {
			for _, p := range processes {
				cpu, err := familyCPU(p.pid())
				if err != nil {
					return err
				}
				*total += time.Duration(sign) * cpu
			}
		}
		written, err := bytesWritten(c.engine[0].pid())
		e.written += int64(sign) * written
		return err
	}
	if err := add(-1); err != nil {
		return e, err
	}
	began := time.Now()
	workflows, err := c.run(ctx, callers, peerTurn)
	if err != nil {
		return e, err
	}
	e.elapsed += time.Since(began)
	e.steps += workflows * shortChain
	if c.traced {
		time.Sleep(spanDelay)
	}
	err = add(+1)
	return e, err
}

// checkTraces returns an error if a traced contender's store lacks spans of the newest workflow.
func (c *contender) checkTraces(ctx context.Context) error {
	if !c.traced {
		return nil
	}
	const stepSpan = "activity||step"
	trace, err := fetch(ctx, "http://"+c.collector+"/api/v2/traces?limit=1&spanName="+url.QueryEscape(stepSpan))
	if err != nil {
		return err
	}
	if steps := strings.Count(trace, `"name":"`+stepSpan+`"`); steps != shortChain {
		return fmt.Errorf("the newest trace has %d of %d steps: %s", steps, shortChain, trace)
	}
	return nil
}

// run lets each caller run workflows for a time, at least one, and returns their number.
func (c *contender) run(ctx context.Context, callers int, d time.Duration) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, d+time.Minute)
	defer cancel()
	response, err := fetch(ctx, fmt.Sprintf("http://%s/?callers=%d&ms=%d", c.app.addr, callers, d.Milliseconds()))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(response)
}

// fetch returns the body of a response with the status 200.
func fetch(ctx context.Context, url string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	res, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", res.Status, body)
	}
	return string(body), err
}
