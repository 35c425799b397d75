package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/test/helpers/flows"
)

const testRunTitle = "dapr test"

// The goals for "dapr test". The first is a multiple of the time of "dapr run".
const (
	testStartGoal = 1.5
	resetGoal     = 50 * time.Millisecond
	monthGoal     = time.Second
)

// cliRuns is how often each command is timed. Single runs differ by more than the two commands do.
const cliRuns = 31

// measureTestRun adds the rows about "dapr test" to the report. It uses the CLI beside the sidecar.
func (b *bench) measureTestRun(ctx context.Context, r *report) error {
	cli := filepath.Join(filepath.Dir(b.daprd), "dapr")
	if _, err := os.Stat(cli); err != nil || !b.only.MatchString(testRunTitle) {
		return nil // a build of the sidecar alone has no such rows
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	dapr := func(args ...string) (out []byte, took time.Duration, err error) {
		var stderr bytes.Buffer
		cmd := exec.CommandContext(ctx, cli, args...)
		cmd.Env, cmd.Stderr = append(os.Environ(), "DAPR_RUNTIME_PATH="+filepath.Join(b.home, "cli")), &stderr
		begun := time.Now()
		if out, err = cmd.Output(); err != nil {
			err = fmt.Errorf("dapr %v: %w: %s", args, err, &stderr)
		}
		return out, time.Since(begun), err
	}
	defer func() { _, _, _ = dapr("uninstall") }() // it ends the local service, which otherwise ends without its directory
	times := make(map[string][]time.Duration)
	for range cliRuns + 1 { // the first installs the runtime and starts the service that later runs share
		for _, verb := range []string{"run", "test"} {
			_, took, err := dapr(verb, "--app-id", "bench-cli", "--", "true")
			if err != nil {
				return err
			}
			times[verb] = append(times[verb], took)
		}
	}
	out, _, err := dapr("test", "--skip-time", "--", self, "-role", "test")
	if err != nil {
		return err
	}
	var month, reset time.Duration
	if _, err := fmt.Sscan(string(out), &month, &reset); err != nil {
		return fmt.Errorf("read the times of the test run from %q: %w", out, err)
	}
	run, test := middle(times["run"][1:]), middle(times["test"][1:])
	ratio := float64(test) / float64(run)
	r.workflows = append(r.workflows,
		[]string{"dapr test -- true", fmt.Sprintf("%.0f ms, %.2f × dapr run (%.0f ms)", millis(test), ratio, millis(run)), fmt.Sprintf("≤ %.1f: %s", testStartGoal, met(ratio <= testStartGoal))},
		[]string{"dapr test: a reset", fmt.Sprintf("%.1f ms", millis(reset)), fmt.Sprintf("≤ %s: %s", resetGoal, met(reset <= resetGoal))},
		[]string{"dapr test: 30 sleeps of a day", fmt.Sprintf("%.0f ms", millis(month)), fmt.Sprintf("≤ %s: %s", monthGoal, met(month <= monthGoal))},
	)
	return nil
}

func middle(times []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)/2]
}

// insideTestRun is the command of "dapr test". It prints the median nanoseconds of a workflow that sleeps 30 times for a
// day, and of the reset after it.
func insideTestRun(ctx context.Context, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	sidecar := "127.0.0.1:" + os.Getenv("DAPR_GRPC_PORT")
	go func() { _ = flows.Work(ctx, sidecar, io.Discard) }() // without it, the wait below fails
	conn, err := flows.Dial(sidecar)
	if err != nil {
		return err
	}
	defer conn.Close()
	h := &workflowHost{hub: protos.NewTaskHubSidecarServiceClient(conn)}
	var months, resets []time.Duration
	for range starts {
		begun := time.Now()
		id, err := h.start(ctx, slices.Repeat(flows.Plan{{Timer: 24 * time.Hour}}, 30))
		if err != nil {
			return err
		}
		res, err := h.hub.WaitForInstanceCompletion(ctx, &protos.GetInstanceRequest{InstanceId: id})
		if err != nil {
			return err
		}
		if s := res.GetWorkflowState(); s.GetWorkflowStatus() != protos.OrchestrationStatus_ORCHESTRATION_STATUS_COMPLETED {
			return fmt.Errorf("the workflow has ended as %v", s)
		}
		months, begun = append(months, time.Since(begun)), time.Now()
		if err := resetTestRun(ctx); err != nil {
			return err
		}
		resets = append(resets, time.Since(begun))
	}
	_, err = fmt.Fprintln(out, int64(middle(months)), int64(middle(resets)))
	return err
}

func resetTestRun(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, os.Getenv("DAPR_TEST_URL")+"/reset", nil)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+os.Getenv("DAPR_TEST_TOKEN"))
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("reset: %s: %s", res.Status, text)
	}
	return err
}
