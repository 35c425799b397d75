package testworld

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/actors"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/local"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/runner"
	"github.com/hyperdapr/dapr/pkg/cli/topics"
	"github.com/hyperdapr/dapr/pkg/topicapi"
	"github.com/hyperdapr/dapr/pkg/zipkin"
)

const (
	// maxReported limits the failed traces in a report, and the dead letters of each subscription.
	maxReported = 10
	// reportTimeout limits the search for dead letters.
	reportTimeout = time.Minute
)

// Section is a part of the report after a failure. Its text comes from the apps.
type Section struct {
	Title string
	Lines []string
}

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

// failedTraces describes each of the newest failed traces by the failure that began last, which is usually its cause.
func (w *world) failedTraces(ctx context.Context) []Section {
	if w.service.Ended() {
		return nil
	}
	traces, err := local.Traces(ctx, w.layout, nil, local.TraceQuery{Failed: true, Limit: maxReported})
	if err != nil {
		return []Section{{"The traces cannot be read", []string{err.Error()}}}
	}
	s := Section{Title: "Failed traces, the newest first"}
	for _, spans := range traces {
		spans = slices.DeleteFunc(spans, func(span zipkin.Span) bool {
			_, failed := span.Tags[zipkin.ErrorTag]
			return !failed
		})
		if len(spans) > 0 {
			span := slices.MaxFunc(spans, func(a, b zipkin.Span) int { return cmp.Compare(a.Timestamp, b.Timestamp) })
			s.Lines = append(s.Lines, fmt.Sprintf("%.8s %s %s: %.300s", span.TraceID, span.Service(), span.Name, span.Tags[zipkin.ErrorTag]))
		}
	}
	if len(s.Lines) == 0 {
		return nil
	}
	return []Section{s}
}

// deadLetters asks the sidecars of the apps, which must still run.
func (w *world) deadLetters(ctx context.Context, apps []runner.RunOptions) (all []Section) {
	if w.service.Ended() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	asked := make(map[actors.Scope]bool)
	for i := range apps {
		scope := actors.Scope{Namespace: cmp.Or(namespaceOf(&apps[i]), "default"), Token: process.Lookup(apps[i].Env, "DAPR_API_TOKEN")}
		if !asked[scope] {
			asked[scope], all = true, append(all, w.deadLettersIn(ctx, scope)...)
		}
	}
	return all
}

func (w *world) deadLettersIn(ctx context.Context, scope actors.Scope) (all []Section) {
	sidecars, err := actors.OnMachine(w.layout, scope)
	if err != nil {
		return nil // no sidecar has started
	}
	subscribers, _ := topics.List(ctx, sidecars, topics.Selection{}) // a sidecar may have ended, and the others have answered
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
		for _, e := range page.Events {
			line := fmt.Sprintf("%s %.200s", e.ID, []byte(e.Data))
			if e.Origin != nil && e.Origin.Reason != "" {
				line += ": " + e.Origin.Summary()
			}
			s.Lines = append(s.Lines, line)
		}
		all = append(all, s)
	}
	return all
}
