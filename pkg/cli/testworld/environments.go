package testworld

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/printable"
)

const (
	// DefaultMaxEnvironments is how many environments the tests of a run may have at once, beside the first.
	DefaultMaxEnvironments = 16
	// maxReportedEnvironments limits the environments in a report. The last ones that have ended are in it.
	maxReportedEnvironments = 20
	// maxName limits the name of an environment, in bytes.
	maxName = 200
)

// environments are those that the tests of a run have asked for. They end before the first one does.
type environments struct {
	o       *Options
	session *process.Session
	// live runs an environment with the contexts of the run.
	live func(*testRun) (Result, error)
	// slots has a value for each environment that runs.
	slots   chan struct{}
	running sync.WaitGroup

	mu     sync.Mutex
	closed bool
	count  int
	leases map[*lease]bool
	// reports, omitted and errs are what the ended environments have left.
	reports [][]Section
	omitted int
	errs    []error
}

// environmentRequest is the body of POST /environments. Its time-out limits the wait for a free slot.
type environmentRequest struct {
	// Name labels the environment in warnings and in the report.
	Name string `json:"name"`
	// PID is a process with which the environment ends, or 0.
	PID int `json:"pid"`
	// Mock has the names that are mocked beside those of the run.
	Mock []string `json:"mock"`
	Wait
}

// add starts an environment, and returns its variables.
func (e *environments) add(r *http.Request, in environmentRequest) (any, error) {
	if err := e.check(in); err != nil {
		return nil, err
	}
	if err := e.takeSlot(r.Context(), in.Wait); err != nil {
		return nil, err
	}
	ready := make(chan map[string]string, 1)
	l := newLease(in.PID, func(variables map[string]string) { ready <- variables })
	if err := e.start(in, l); err != nil {
		<-e.slots
		return nil, err
	}
	select {
	case variables := <-ready:
		return variables, nil
	case <-l.ended:
		return nil, fmt.Errorf("the environment did not start: %w%s", cmp.Or(l.err, errReturned), textOf(l.report))
	case <-r.Context().Done(): // nobody would learn its address
		l.giveBack(false)
		return nil, r.Context().Err()
	}
}

func textOf(report []Section) string {
	var b strings.Builder
	for _, s := range report {
		b.WriteString("\n" + strings.Join(append([]string{s.Title + ":"}, s.Lines...), "\n  "))
	}
	return b.String()
}

func (e *environments) check(in environmentRequest) error {
	switch {
	case len(in.Name) > maxName:
		return fmt.Errorf("%w: the name is longer than %d bytes", errInput, maxName)
	case in.PID < 0, in.PID > 0 && !process.Alive(in.PID):
		return fmt.Errorf("%w: no process has the pid %d: give that of the test, or leave it out", errInput, in.PID)
	case e.o.Drive != nil:
		return fmt.Errorf(`%w: only "dapr test" has further environments`, errConflict)
	}
	for i := range e.o.Apps {
		if app := &e.o.Apps[i]; app.AppPort > 0 && !app.FreeAppPort && (e.o.FixedAppPorts || len(app.Command) == 0) {
			return fmt.Errorf("%w: the app %s has the fixed port %d, which two environments cannot share: "+
				"give it the port 0, and let it read APP_PORT", errConflict, app.AppID, app.AppPort)
		}
	}
	return nil
}

// takeSlot waits, because a test runner may start more files at once than the limit allows.
func (e *environments) takeSlot(ctx context.Context, w Wait) (err error) {
	timeout := e.o.StartTimeout
	if w.Timeout != "" {
		if timeout, err = w.timeout(); err != nil {
			return err
		}
	}
	select {
	case e.slots <- struct{}{}: // also with a time-out of 0
		return nil
	default:
	}
	select {
	case e.slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(timeout):
		return fmt.Errorf("%w: the limit of %d further environments is reached, and none has ended in %s: "+
			"give them back with DELETE /environment, or raise --max-environments", errConflict, cap(e.slots), timeout)
	}
}

// start runs an environment in the background, which frees its slot.
func (e *environments) start(in environmentRequest, l *lease) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return fmt.Errorf("%w: the test run is ending", errConflict)
	}
	e.count++
	e.leases[l] = true
	label := printable.Sprintf("Environment %s", cmp.Or(in.Name, strconv.Itoa(e.count)))
	o := *e.o
	o.Mock = slices.Concat(o.Mock, in.Mock)
	o.Info = func(string, ...any) {} // the first environment has said the same
	o.Warn = func(format string, args ...any) { e.o.Warn("%s: "+format, append([]any{label}, args...)...) }
	e.running.Go(func() {
		result, err := e.live(&testRun{o: &o, others: e, lease: l})
		if result.Kept != "" {
			e.o.Info("%s is kept. To see it: dapr dashboard --kept --runtime-path %s", label, result.Kept)
		}
		e.ended(l, label, result.Report, err)
		<-e.slots
	})
	return nil
}

// ended keeps the report, because only the end of the command tells whether it is needed.
func (e *environments) ended(l *lease, label string, report []Section, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.leases, l)
	if err != nil && l.used { // else the request has failed with it
		e.errs = append(e.errs, fmt.Errorf("%s: %w", label, err))
	}
	if len(report) == 0 {
		return
	}
	report = slices.Clone(report)
	for i := range report {
		report[i].Title = label + ": " + report[i].Title
	}
	if e.reports = append(e.reports, report); len(e.reports) > maxReportedEnvironments {
		e.reports, e.omitted = e.reports[1:], e.omitted+1
	}
}

// close ends the environments that were not given back. It returns the reports and the errors of all.
func (e *environments) close(failed bool) ([]Section, error) {
	e.mu.Lock()
	e.closed = true
	for l := range e.leases {
		l.giveBack(failed)
	}
	e.mu.Unlock()
	e.running.Wait()
	report := slices.Concat(e.reports...)
	if e.omitted > 0 {
		report = append(report, Section{fmt.Sprintf("Earlier environments that are left out (%d)", e.omitted),
			[]string{`To leave out those whose tests have passed, give them back with {"passed": true}.`}})
	}
	return report, errors.Join(e.errs...)
}
