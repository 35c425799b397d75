package workflows

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
	"github.com/hyperdapr/dapr/pkg/system/panics"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// featuresTimeout keeps a scheduler that is down from holding up the list.
const featuresTimeout = 10 * time.Second

// Losses is what an app would lose under Dapr. Its texts are for people, and hold names that users have chosen.
type Losses struct {
	// Instances would never finish. Why has the reasons of each, by its id.
	Instances []workflowapi.Instance
	Why       map[string][]string
	// Features describes what the app uses that Dapr lacks, and Unchecked what could not be read.
	Features, Unchecked []string

	// raised has the names of the events that Subscriptions raise.
	raised []string
}

// Losses examines the app and the given instances. Dapr does not create timers and activities again from a history, and
// has no Subscriptions that raise events. Users terminate the Instances, so these leave out what would only lack a feature.
func (a *App) Losses(ctx context.Context, instances []workflowapi.Instance) (Losses, error) {
	l := Losses{Why: make(map[string][]string)}
	a.addFeatures(ctx, &l)
	explanations := make([]workflowapi.Explanation, len(instances))
	group, ctx := panics.WithContext(ctx)
	group.SetLimit(atOnce)
	for n, i := range instances {
		if slices.Contains(ended, i.Status) {
			continue
		}
		group.Go(func() error {
			// Unlike Waits, this has every open timer.
			err := a.call(ctx, http.MethodGet, i.ID, workflowapi.ExplainPart, nil, &explanations[n])
			if sidecarapi.ErrorCode(err) == workflowapi.CodeNotFound {
				return nil
			}
			return err
		})
	}
	err := group.Wait()
	for n, i := range instances {
		if why := l.reasons(explanations[n]); len(why) > 0 {
			l.Instances, l.Why[i.ID] = append(l.Instances, i), why
		}
	}
	return l, err
}

// addFeatures never fails, because the instances can be listed without it.
func (a *App) addFeatures(ctx context.Context, l *Losses) {
	ctx, cancel := context.WithTimeout(ctx, featuresTimeout)
	defer cancel()
	var s workflowapi.Settings
	err := a.client.Workflows(ctx, http.MethodGet, workflowapi.SettingsPath, nil, &s)
	if errors.Is(err, sidecarapi.ErrNoRoute) {
		return // such a sidecar has none of the features
	}
	l.unchecked("its Configuration", err)
	l.addSettings(s)
	a.addSubscriptionKeys(ctx, l)

	metadata, err := a.client.Metadata(ctx)
	l.unchecked("its Subscriptions", err)
	for _, sub := range metadata.Subscriptions {
		var paths []string
		for _, rule := range sub.Rules {
			if t, ok := pubsubrule.ParseTarget(rule.Path); ok {
				paths = append(paths, rule.Path)
				if t.Kind == pubsubrule.RaiseEvent {
					l.raised = append(l.raised, t.Name)
				}
			}
		}
		if len(paths) > 0 {
			l.feature("a Subscription sends the topic %s to %s", sub.Topic, strings.Join(slices.Compact(paths), ", "))
		}
	}

	topics, err := a.client.DelayedTopics(ctx, "")
	if topics.DelayedProblem != "" {
		err = errors.New(topics.DelayedProblem)
	}
	l.unchecked("its delayed events", err)
	for _, t := range topics.Delayed {
		l.feature("%s for the topic %s", quantity.Count(int(t.Events), "delayed event"), t.Topic)
	}

	jobs, err := a.client.Jobs(ctx)
	l.unchecked("its jobs", err)
	jobs = slices.DeleteFunc(jobs, func(j sidecarapi.Job) bool { return j.StartWorkflow == nil })
	if len(jobs) > 0 {
		l.feature("%s with startWorkflow, such as %s for the workflow %s", quantity.Count(len(jobs), "job"), jobs[0].Name, jobs[0].StartWorkflow.Name)
	}
}

// addSettings uses the single fields for a sidecar that is too old to list its extensions.
func (l *Losses) addSettings(s workflowapi.Settings) {
	if s.Extensions != "" {
		l.Features = append(l.Features, strings.Split(s.Extensions, "\n")...)
		return
	}
	if s.ActivityTimeouts {
		l.feature("timeouts of activities in its Configuration")
	}
	if s.ActivityRetries {
		l.feature("activityRetries in its Configuration")
	}
	if s.OnFailure {
		l.feature("onFailure in its Configuration")
	}
	if s.MaxRunning {
		l.feature("maxRunning in its Configuration")
	}
	if s.LifecycleTopic != "" {
		l.feature("lifecycle events for the topic %s in its Configuration", s.LifecycleTopic)
	}
}

// addSubscriptionKeys adds the extensions in the metadata of the app's subscriptions.
func (a *App) addSubscriptionKeys(ctx context.Context, l *Losses) {
	var about struct {
		Subscriptions []struct {
			Topic    string
			Metadata map[string]any
		}
	}
	_ = a.client.Workflows(ctx, http.MethodGet, "/v1.0/metadata", nil, &about) // addFeatures reports a failure of this route
	for _, s := range about.Subscriptions {
		object := map[string]any{"kind": resource.KindSubscription, "spec": map[string]any{"metadata": s.Metadata}}
		for _, loss := range catalog.LackingInDapr(object) {
			l.feature("the subscription to %s: %s", s.Topic, loss)
		}
	}
}

func (l *Losses) feature(format string, args ...any) {
	l.Features = append(l.Features, fmt.Sprintf(format, args...))
}

func (l *Losses) unchecked(what string, err error) {
	if err != nil {
		l.Unchecked = append(l.Unchecked, what+": "+err.Error())
	}
}

// reasons says what Dapr would do to an instance. The explanation is empty for one that has ended.
func (l *Losses) reasons(e workflowapi.Explanation) (why []string) {
	for _, w := range e.Waits {
		for _, reason := range []string{schedulerReason(w), l.eventReason(w)} {
			if reason != "" && !slices.Contains(why, reason) {
				why = append(why, reason)
			}
		}
	}
	if e.More > 0 && len(why) == 0 {
		why = append(why, "has too many open steps to check")
	}
	return why
}

// schedulerReason is "" for the waits that a caller or another instance ends.
func schedulerReason(w workflowapi.Wait) string {
	switch w.Kind {
	case "event", "child", "suspended":
		if w.Until.IsZero() {
			return ""
		}
		return "loses a timer"
	case "timer", "start":
		return "loses a timer"
	case "backlog":
		return "loses its backlog of events"
	case "queue":
		return "never leaves its queue"
	case "activity":
		return "loses the activity " + w.Name
	case "worker":
		if w.Since.IsZero() { // it only says that the app has no worker
			return ""
		}
		return "loses its next turn"
	}
	return "waits for " + w.What
}

// eventReason is "" unless a Subscription raises the event of a wait. Whether code raises it too is not known.
func (l *Losses) eventReason(w workflowapi.Wait) string {
	switch {
	case w.Kind != "event" || len(l.raised) == 0:
		return ""
	case w.Name == "": // the SDK has not recorded it
		return "may wait for an event from a Subscription"
	case slices.ContainsFunc(l.raised, func(name string) bool { return strings.EqualFold(name, w.Name) }):
		return "waits for the event " + w.Name + " from a Subscription"
	}
	return ""
}
