package testworld

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/mocks"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testops"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// spanDelay is a little more than the second for which a sidecar collects spans before it sends them.
const spanDelay = 1200 * time.Millisecond

// loanState says who has the environment of the command.
type loanState int

const (
	// loanUnavailable means that the command has not started, or uses the environment itself.
	loanUnavailable loanState = iota
	loanAvailable
	loanActive
	// loanReported means that the borrower has failed and printed the report, and that nobody has used the environment since.
	loanReported
)

// loan lends the environment of the command to one test that asks for an environment. If every test file asks for one, the
// first copy of the apps would otherwise run unused. It is lent only once, because its clock cannot go back.
type loan struct {
	mu           sync.Mutex
	state        loanState
	printsReport bool
	// variables are the response to the borrower.
	variables map[string]string
}

func (l *loan) is(state loanState) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state == state
}

// offer makes the environment available.
func (l *loan) offer(variables map[string]string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.state, l.variables = loanAvailable, variables
}

// noteUse records a call of the test API that concerns the environment itself.
func (l *loan) noteUse() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state != loanActive {
		l.state = loanUnavailable
	}
}

// take returns the variables of the environment if it is available and fits the request, and else nil.
func (l *loan) take(in environmentRequest) map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	fits := in.Reuse && len(in.Mock) == 0 && len(in.Answers) == 0 && in.StartTime.IsZero()
	if !fits || l.state != loanAvailable {
		return nil
	}
	l.state, l.printsReport = loanActive, in.PrintsReport
	return l.variables
}

// end reports whether the environment was lent.
func (l *loan) end(passed bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state != loanActive {
		return false
	}
	l.state = loanUnavailable
	if l.printsReport && !passed {
		l.state = loanReported
	}
	return true
}

// resetLoan removes the borrower's faults and answers, which would hit later tests. The data stays, for the report and --keep.
func (e *environment) resetLoan(ctx context.Context, set *mocks.Set) error {
	set.Reset()
	return testops.New(e.testMode, nil).ClearFaults(context.WithoutCancel(ctx))
}

// reportLoan is the response to the borrower's DELETE /environment. The apps keep running until the command ends.
func (e *environment) reportLoan(ctx context.Context, passed bool) (any, error) {
	var report []Section
	var crashed error
	if !passed || len(e.apps.Crashes()) > 0 {
		backoff.Sleep(ctx, spanDelay)
		report, crashed = e.currentReport(ctx)
	}
	unused := e.reportUnusedFaults(ctx, func(string, ...any) {}) // The run warns of them when it ends.
	text := reportText(slices.Concat(report, unused, refusedURLs(e.testMode)))
	if crashed != nil {
		return nil, fmt.Errorf("%w%s", crashed, text)
	}
	return map[string]string{"report": strings.TrimSpace(text)}, nil
}
