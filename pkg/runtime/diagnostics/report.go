package diagnostics

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

const (
	// askEvery is how long the responses of the sources are reused, and askTimeout how long they may take together.
	askEvery, askTimeout = 3 * time.Second, 3 * time.Second
	// reviewEvery is the pause between two checks of the settings for the log.
	reviewEvery = 10 * time.Second
)

// Source returns the symptoms that follow from the state of a block. It may block until ctx ends.
type Source func(ctx context.Context) []symptom.Symptom

// AddSource adds a source that is asked only for a report. Call it before the sidecar runs.
func (r *Recorder) AddSource(s Source) {
	if r != nil {
		r.sources = append(r.sources, s)
	}
}

// AddSettings is AddSource for symptoms of the kind Setting, which are also logged. The source is asked regularly,
// so it must be cheap while the settings are right.
func (r *Recorder) AddSettings(s Source) {
	if r != nil {
		r.settings = append(r.settings, s)
	}
}

// SetSubscriptions sets the source of Report.Subscriptions, which must not block. Call it before the sidecar runs.
func (r *Recorder) SetSubscriptions(list func() []symptom.Subscription) {
	if r != nil {
		r.subscriptions = list
	}
}

// SetAppIsDown sets the source of Report.AppIsDown, which must not block. Call it before the sidecar runs.
func (r *Recorder) SetAppIsDown(isDown func() bool) {
	if r != nil {
		r.appIsDown = isDown
	}
}

// Setting returns the symptom of a setting that has no effect.
func Setting(name, format string, args ...any) symptom.Symptom {
	return symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Setting, Name: name}, Error: fmt.Sprintf(format, args...)}
}

// Report returns the current symptoms, sorted.
func (r *Recorder) Report(ctx context.Context) symptom.Report { return r.reportWith(r.ask(ctx)) }

// reportWith merges the symptoms that the sources have found with the recorded ones.
func (r *Recorder) reportWith(found []symptom.Symptom) symptom.Report {
	report := symptom.Report{Symptoms: []symptom.Symptom{}, AppIsDown: r.appIsDown != nil && r.appIsDown()}
	report.Missing = r.listMissing()
	all := slices.Concat(r.lasting(), found)
	for _, s := range all {
		hasSameError := func(other symptom.Symptom) bool { return other.Kind != symptom.Logged && other.Error == s.Error }
		if s.Kind == symptom.Logged && slices.ContainsFunc(all, hasSameError) {
			continue
		}
		explains := func(other symptom.Symptom) bool {
			return other.Kind == symptom.Rejected && other.Name == s.Name && strings.HasSuffix(s.Error, other.Error)
		}
		if s.Kind == symptom.Component && slices.ContainsFunc(all, explains) {
			continue
		}
		if s.Kind == symptom.Refused && slices.ContainsFunc(all, func(other symptom.Symptom) bool { return explainsRefusal(other, s) }) {
			continue
		}
		if s.Kind == symptom.Requests && slices.ContainsFunc(all, func(other symptom.Symptom) bool { return explainsRequests(other, s) }) {
			continue
		}
		s.Name = r.Shown(s.Name)
		s.Error = r.shownError(s)
		report.Symptoms = append(report.Symptoms, s)
	}
	slices.SortFunc(report.Symptoms, func(a, b symptom.Symptom) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Reason, b.Reason))
	})
	// A source may know why the calls of a component fail.
	report.Symptoms = slices.CompactFunc(report.Symptoms, func(a, b symptom.Symptom) bool { return a.Kind == symptom.Component && a.Subject == b.Subject })
	if r.subscriptions != nil {
		report.Subscriptions = r.subscriptions()
	}
	for i, s := range report.Subscriptions {
		report.Subscriptions[i].Error = r.Shown(s.Error)
	}
	return report
}

// Shown returns one line without secrets, because an error can quote the error page of an app.
func (r *Recorder) Shown(text string) string {
	return fmt.Sprintf("%.*s", maxShown, strings.Join(strings.Fields(secrettext.Mask(r.Hide(text))), " "))
}

// shownError is Shown for the error of a symptom. That of an event quotes the app's response, which can echo the request.
func (r *Recorder) shownError(s symptom.Symptom) string {
	if s.Kind == symptom.Events || s.Kind == symptom.Dropped {
		return r.Shown(secrettext.MaskOutput(r.Hide(s.Error)))
	}
	return r.Shown(s.Error)
}

func (r *Recorder) ask(ctx context.Context) []symptom.Symptom {
	r.asking.Lock()
	defer r.asking.Unlock()
	if time.Since(r.asked) < askEvery {
		return r.found
	}
	r.found = r.askSources(context.WithoutCancel(ctx)) // Other callers get this response too.
	r.asked = time.Now()
	return r.found
}

// askSources returns what the sources find. The caller holds asking.
func (r *Recorder) askSources(ctx context.Context) (found []symptom.Symptom) {
	ctx, cancel := context.WithTimeout(symptom.MarkIntrospection(ctx), askTimeout)
	defer cancel()
	for _, source := range slices.Concat(r.settings, r.sources) {
		found = append(found, source(ctx)...)
	}
	return found
}

// ServeReport responds to a request for symptom.Path.
func (r *Recorder) ServeReport(w http.ResponseWriter, req *http.Request) error {
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(r.Report(req.Context()))
}

// Work warns once of each setting that has no effect and of requests that keep being refused, and forgets old failures,
// until ctx ends.
func (r *Recorder) Work(ctx context.Context) {
	var warned []string
	var refused map[symptom.Subject]bool
	for backoff.Sleep(ctx, reviewEvery) {
		refused = r.warnOfRefusals(r.lasting(), refused)
		var current []string
		for _, source := range r.settings {
			for _, s := range source(ctx) {
				text := s.Name + " has no effect: " + s.Error
				if !slices.Contains(warned, text) {
					r.log.Warn(text)
				}
				current = append(current, text)
			}
		}
		warned = current
		r.notifyOfSymptoms(ctx)
	}
}
