package testworld

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testops"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

const (
	// maxReported limits the failed traces in a report, and the dead letters of each subscription.
	maxReported = 10
	// reportTimeout limits the search for dead letters, and the description of kept apps.
	reportTimeout = time.Minute
)

// Section is a part of the report after a failure. Its text comes from the apps.
type Section struct {
	Title string
	Lines []string
}

// reportText formats a report for a response of the test API. Each section begins with a line break.
func reportText(report []Section) string {
	var b strings.Builder
	for _, s := range report {
		b.WriteString("\n" + s.Title + ":")
		for _, line := range s.Lines {
			b.WriteString("\n  " + line)
		}
	}
	return b.String()
}

// beginTest leaves what has happened before a reset out of the report, if a test asks for that as soon as it has failed.
// A command runs all its tests first, so its report covers them all.
func (e *environment) beginTest() {
	select {
	case <-e.launched:
	default:
		return
	}
	if e.owner != nil || e.loan.is(loanActive) {
		e.testBegan.Store(new(time.Now()))
		e.apps.ForgetLines()
	}
}

// serveReport serves GET /report, for tests that cannot end their environment after a failure. Like DELETE /environment,
// it fails if a program has crashed. The report lacks the spans that the sidecars have not sent yet.
func (e *environment) serveReport(r *http.Request, _ struct{}) (any, error) {
	select {
	case <-e.launched:
	default:
		return nil, fmt.Errorf("%w: the apps have not started yet", errConflict)
	}
	sections, err := e.currentReport(r.Context())
	report := reportText(sections)
	if err != nil {
		return nil, fmt.Errorf("%w%s", err, report)
	}
	return map[string]string{"report": strings.TrimSpace(report)}, nil
}

// currentReport returns the report while the apps run, and an error if a program has crashed.
func (e *environment) currentReport(ctx context.Context) ([]Section, error) {
	crashLines, err := crashes(e.apps)
	return slices.Concat(logLines(e.apps.Members()), crashLines, e.failedTraces(ctx), e.deadLetters(ctx), e.resets.report()), err
}

// logLines returns the last lines of each app, and the first warnings of its sidecar.
func logLines(apps []runner.Member) (all []Section) {
	for _, m := range apps {
		if len(m.LastLines) > 0 {
			all = append(all, Section{"Last lines of " + m.AppID, m.LastLines})
		}
		if len(m.Warnings) > 0 {
			all = append(all, Section{"First warnings of the sidecar of " + m.AppID, m.Warnings})
		}
	}
	return all
}

// crashes returns an error that names the programs of a group that have crashed. The report has those of their
// last lines that logLines lacks: the lines of a sidecar, and those of an app that has started again.
func crashes(g *runner.Group) (report []Section, err error) {
	for _, c := range g.Crashes() {
		err = errors.Join(err, c)
		inLogLines := slices.ContainsFunc(g.Members(), func(m runner.Member) bool { return slices.Equal(m.LastLines, c.LastLines) })
		if len(c.LastLines) > 0 && !inLogLines {
			report = append(report, Section{"Last lines of " + c.Program + " before its crash", c.LastLines})
		}
	}
	return report, err
}

// reportUnusedFaults warns of each fault that has never hit, because the test that has injected it may prove nothing.
// It returns the same for the response to DELETE /environment.
func (e *environment) reportUnusedFaults(ctx context.Context, warn func(format string, args ...any)) []Section {
	if e.service.Ended() {
		return nil
	}
	unused, err := testops.New(e.testMode, nil).UnusedFaults(ctx)
	if err != nil {
		warn("The unused faults cannot be read: %v", err)
	}
	if unused.Count == 0 {
		return nil
	}
	s := Section{Title: fmt.Sprintf("Faults that were never used (%d)", unused.Count)}
	for _, f := range unused.Faults {
		text, _ := json.Marshal(f) // The fault was decoded from JSON, so it can be encoded.
		s.Lines = append(s.Lines, string(text))
		warn("A fault was never used, because it has hit no call: %s", string(text))
	}
	if more := unused.Count - len(unused.Faults); more > 0 {
		warn("%d more faults were never used", more)
	}
	return []Section{s}
}

// failedTraces describes each of the newest failed traces by the failure that began last, which is usually its cause.
func (e *environment) failedTraces(ctx context.Context) []Section {
	if e.service.Ended() {
		return nil
	}
	var began time.Time
	if at := e.testBegan.Load(); at != nil {
		began = *at
	}
	traces, err := local.Traces(ctx, e.layout, nil, local.TraceQuery{Failed: true, Limit: maxReported})
	if err != nil {
		return []Section{{"The traces cannot be read", []string{err.Error()}}}
	}
	s := Section{Title: "Failed traces, the newest first"}
	for _, spans := range traces {
		failed := slices.DeleteFunc(spans, func(span zipkin.Span) bool {
			_, hasError := span.Tags[zipkin.ErrorTag]
			return !hasError || time.UnixMicro(span.Timestamp).Before(began)
		})
		if len(failed) == 0 {
			continue
		}
		last := slices.MaxFunc(failed, func(a, b zipkin.Span) int { return cmp.Compare(a.Timestamp, b.Timestamp) })
		s.Lines = append(s.Lines, fmt.Sprintf("%.8s %s %s: %.300s", last.TraceID, last.Service(), last.Name, last.Tags[zipkin.ErrorTag]))
	}
	if len(s.Lines) == 0 {
		return nil
	}
	return []Section{s}
}

// deadLetters returns a section for each subscription with dead letters. The sidecars must still run.
func (e *environment) deadLetters(ctx context.Context) (all []Section) {
	if e.service.Ended() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	type access struct{ namespace, token string }
	asked := make(map[access]bool)
	for i := range e.opts.Apps {
		src := e.sourceOf(&e.opts.Apps[i])
		scope := access{src.Namespace, src.Token}
		if asked[scope] {
			continue
		}
		asked[scope] = true
		sections := e.deadLettersIn(ctx, src)
		all = append(all, sections...)
	}
	return all
}

func (e *environment) deadLettersIn(ctx context.Context, src source.Source) (all []Section) {
	sidecars, err := src.Sidecars(ctx, "")
	if err != nil {
		return nil // No sidecar has started.
	}
	subscribers, _ := topics.List(ctx, sidecars, topics.Selection{}) // If a sidecar has ended, the responses of the others still count.
	for _, sub := range subscribers {
		if sub.DeadLetters == nil || sub.DeadLetters.Events == 0 {
			continue
		}
		s := Section{Title: fmt.Sprintf("Dead letters of %s from the topic %s (%d)", sub.AppID, sub.Topic, sub.DeadLetters.Events)}
		page, err := topics.Peek(ctx, sidecars, topics.Query{
			Selection: topics.Selection{PubSub: sub.PubSub, Topic: sub.Topic, AppID: sub.AppID}, Of: topicapi.DeadLetters, Limit: maxReported,
		})
		if err != nil {
			s.Lines = append(s.Lines, err.Error())
		}
		for _, event := range page.Events {
			line := fmt.Sprintf("%s %.200s", event.ID, []byte(event.Data))
			if event.Origin != nil && event.Origin.Reason != "" {
				line += ": " + event.Origin.Summary()
			}
			s.Lines = append(s.Lines, line)
		}
		all = append(all, s)
	}
	return all
}
