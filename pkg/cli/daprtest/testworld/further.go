package testworld

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/mocks"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const (
	// DefaultMaxEnvironments is how many environments the tests of a run may have at once, beside the first.
	DefaultMaxEnvironments = 16
	// maxReportedEnvironments limits the environments in a report. The last ones that have ended are in it.
	maxReportedEnvironments = 20
	// maxName limits the name of an environment, in bytes.
	maxName = 200
)

// environmentRequest is the body of POST /environments. Its time-out limits the wait for a free slot.
type environmentRequest struct {
	// Name labels the environment in warnings and in the report.
	Name string `json:"name"`
	// PID is a process with which the environment ends, or 0.
	PID int `json:"pid"`
	// Mock has the names that are mocked beside those of the run.
	Mock []string `json:"mock"`
	// Answers are those that the mocks have before the apps start. Their names are mocked too.
	Answers []mocks.Answer `json:"answers"`
	// StartTime replaces that of the run.
	StartTime time.Time `json:"startTime"`
	// Reuse allows the run to lend the environment of the command, instead of starting another.
	Reuse bool `json:"-"`
	// PrintsReport tells that the test prints the response to DELETE /environment, so the run need not repeat it.
	PrintsReport bool `json:"-"`
	Wait
}

// readHints sets the fields that come from the query. A CLI ignores unknown parameters there, but refuses unknown fields in
// the body, and a project's setup file may be newer than the CLI.
func (in *environmentRequest) readHints(query url.Values) {
	in.Reuse = query.Get("reuse") == "true"
	in.PrintsReport = query.Get("printsReport") == "true"
}

// addEnvironment starts a further environment, and returns its variables when it is ready.
func (r *run) addEnvironment(ctx context.Context, in environmentRequest) (any, error) {
	if err := r.takeSlot(ctx, in.Wait); err != nil {
		return nil, err
	}
	ready := make(chan map[string]string, 1)
	own := newOwner(in.PID, func(variables map[string]string) { ready <- variables })
	own.printsReport = in.PrintsReport
	e, err := r.startFurtherEnvironment(in, own)
	if err != nil {
		r.freeSlot()
		return nil, err
	}
	select {
	case variables := <-ready:
		return variables, nil
	case <-e.ended:
		return nil, fmt.Errorf("the environment did not start: %w%s", cmp.Or(e.finalErr, errGivenBack), reportText(e.finalReport))
	case <-ctx.Done():
		// The caller has left, so nobody would learn the address of the environment.
		own.giveBack(false)
		return nil, ctx.Err()
	}
}

func (r *run) checkRequest(in environmentRequest) error {
	switch {
	case len(in.Name) > maxName:
		return fmt.Errorf("%w: the name is longer than %d bytes", errInput, maxName)
	case in.PID < 0, processEnded(in.PID):
		return fmt.Errorf("%w: no process has the pid %d: give that of the test, or leave it out", errInput, in.PID)
	case r.opts.Drive != nil:
		return fmt.Errorf(`%w: only "dapr test" has further environments`, errConflict)
	}
	for i := range r.opts.Apps {
		app := &r.opts.Apps[i]
		if namesPort(app) && !r.opts.canChangePort(app) {
			return fmt.Errorf("%w: the app %s has the fixed port %d, which two environments cannot share: "+
				"give it the port 0, and let it read APP_PORT", errConflict, app.AppID, app.AppPort)
		}
	}
	return nil
}

// takeSlot waits for a free slot, because a test runner may start more files at once than the limit allows.
func (r *run) takeSlot(ctx context.Context, w Wait) (err error) {
	timeout := r.opts.StartTimeout
	if w.Timeout != "" {
		timeout, err = w.timeout()
		if err != nil {
			return err
		}
	}
	// With a time-out of 0, the second select could choose the time-out although a slot is free.
	select {
	case r.slots <- struct{}{}:
		return nil
	default:
	}
	select {
	case r.slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(timeout):
		return fmt.Errorf("%w: the limit of %d further environments is reached, and none has ended in %s: "+
			"give them back with DELETE /environment, or raise --max-environments", errConflict, cap(r.slots), timeout)
	}
}

func (r *run) freeSlot() { <-r.slots }

// startFurtherEnvironment executes an environment in the background. The caller has taken a slot, which is freed when the
// environment has ended.
func (r *run) startFurtherEnvironment(in environmentRequest, own *owner) (*environment, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ending {
		return nil, fmt.Errorf("%w: the test run is ending", errConflict)
	}
	r.started++
	r.owners[own] = true
	label := printable.Sprintf("Environment %s", cmp.Or(in.Name, strconv.Itoa(r.started)))

	opts := *r.opts
	opts.Mock = slices.Concat(opts.Mock, in.Mock)
	opts.addResponses(in.Answers)
	if !in.StartTime.IsZero() {
		opts.StartTime = in.StartTime
	}
	opts.Info = func(string, ...any) {} // The first environment has printed the same lines.
	opts.Warn = func(format string, args ...any) { r.opts.Warn("%s: "+format, append([]any{label}, args...)...) }
	e := newEnvironment(r, &opts)
	e.owner = own
	e.name = in.Name

	r.running.Go(func() {
		result, err := r.execute(e)
		if result.Kept != "" {
			r.opts.Info("%s is kept. To see it: dapr dashboard --kept --runtime-path %s", label, result.Kept)
		}
		r.recordEnd(own, label, result.Report, err)
		r.freeSlot()
	})
	return e, nil
}

// recordEnd keeps the report and the error of a further environment, because only the end of the command tells whether
// the report is needed.
func (r *run) recordEnd(own *owner, label string, report []Section, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.owners, own)
	// The error of an environment that never became ready was the response to POST /environments.
	if err != nil && own.gotVariables {
		r.errs = append(r.errs, fmt.Errorf("%s: %w", label, err))
	}
	isPrinted := own.printsReport && own.gotReport.Load() && err == nil
	if len(report) == 0 || isPrinted {
		return
	}
	report = slices.Clone(report)
	for i := range report {
		report[i].Title = label + ": " + report[i].Title
	}
	r.reports = append(r.reports, report)
	if len(r.reports) > maxReportedEnvironments {
		r.reports = r.reports[1:]
		r.droppedReports++
	}
}

// endFurtherEnvironments ends those that were not given back. It returns the reports and the errors of all further
// environments of the run.
func (r *run) endFurtherEnvironments(wantsReport bool) ([]Section, error) {
	r.mu.Lock()
	r.ending = true
	for own := range r.owners {
		own.giveBack(wantsReport)
	}
	r.mu.Unlock()
	r.running.Wait()

	report := slices.Concat(r.reports...)
	if r.droppedReports > 0 {
		report = append(report, Section{
			Title: fmt.Sprintf("Earlier environments that are left out (%d)", r.droppedReports),
			Lines: []string{`To leave out those whose tests have passed, give them back with {"passed": true}.`},
		})
	}
	return report, errors.Join(r.errs...)
}
