package diagnostics

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/utils/lru"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// Notices with one title are limited to noticeRate in a second, after the first noticeBurst.
const noticeRate, noticeBurst = 10, 100

// maxOnce limits the notices that NotifyOnce sends, because an app may publish to a topic for each customer.
const maxOnce = 100

// Some sources read the app's stores. So they are asked at each review only for alertTime after a reason to, and
// otherwise once in idleSurvey.
const alertTime, idleSurvey = 3 * symptom.Patience, 10 * time.Minute

// grpcPrefix matches what gRPC puts before the error of another sidecar.
var grpcPrefix = regexp.MustCompile(`^rpc error: code = \w+ desc = `)

// notifier sends notices to "dapr run".
type notifier struct {
	log *slog.Logger
	// limits has a *rate.Limiter for each recent title, so that a flood of one failure hides no other.
	limits *lru.Cache

	mu   sync.Mutex
	sent map[symptom.Notice]bool

	// expected is set by Expect, and cleared by the next review.
	expected atomic.Bool

	// Recorder.asking protects the rest. lasting has the symptoms of the last survey.
	surveyed, alertUntil time.Time
	lasting              map[symptom.Subject]bool
	// unreadySince is the first of the surveys in a row that have found an unready worker, or zero.
	unreadySince time.Time
}

// EnableNotices makes the Recorder write notices to log. Call it before the sidecar runs.
func (r *Recorder) EnableNotices(log *slog.Logger) {
	if log.Enabled(context.Background(), slog.LevelWarn) {
		r.notifier = &notifier{log: log.With("scope", symptom.NoticeScope), limits: lru.New(maxSubjects), sent: make(map[symptom.Notice]bool)}
		r.Notify(symptom.Notice{Kind: symptom.NoticeStarting})
	}
}

// Notifies reports whether Notify has an effect.
func (r *Recorder) Notifies() bool { return r != nil && r.notifier != nil }

// Expect says that work has begun or failed which may have a symptom soon.
func (r *Recorder) Expect() {
	if r.Notifies() {
		r.notifier.expected.Store(true)
	}
}

// Notify tells the terminal of "dapr run", which sums up repeats. It blocks as long as a line of the log would.
func (r *Recorder) Notify(n symptom.Notice) {
	if !r.Notifies() || !r.notifier.allows(n.Title) {
		return
	}
	r.Expect()
	n.Cause = grpcPrefix.ReplaceAllString(n.Cause, "")
	// These quote the app's errors. In the other fields, a path or an ID could be taken for a key.
	for _, text := range []*string{&n.Cause, &n.Explains} {
		*text = secrettext.MaskOutput(r.Hide(fmt.Sprintf("%.*s", maxStored, *text)))
	}
	for _, text := range []*string{&n.Title, &n.ErrorType, &n.Cause, &n.At, &n.Remedy, &n.Variant, &n.Explains} {
		*text = r.Shown(fmt.Sprintf("%.*s", maxStored, *text))
	}
	message, _ := json.Marshal(n) // it has only texts, numbers and recent times
	r.notifier.log.Warn(string(message))
}

func (n *notifier) allows(title string) bool {
	if title == "" {
		return true
	}
	limit, known := n.limits.Get(title)
	if !known {
		limit = rate.NewLimiter(noticeRate, noticeBurst)
		n.limits.Add(title, limit)
	}
	return limit.(*rate.Limiter).Allow()
}

// NotifyOnce sends a notice that has only a name, unless it has been sent before.
func (r *Recorder) NotifyOnce(kind symptom.NoticeKind, name string) {
	if !r.Notifies() {
		return
	}
	n := symptom.Notice{Kind: kind, Name: name}
	r.notifier.mu.Lock()
	isNew := !r.notifier.sent[n] && len(r.notifier.sent) < maxOnce
	if isNew {
		r.notifier.sent[n] = true
	}
	r.notifier.mu.Unlock()
	if isNew {
		r.Notify(n)
	}
}

type unaskedKey struct{}

// Unasked reports whether a Source is called although no tool wants a report. It must then send the app no request,
// because some simple apps take every request for an event.
func Unasked(ctx context.Context) bool { return ctx.Value(unaskedKey{}) != nil }

// notifyOfSymptoms sends the symptoms that are new since its last call. It leaves the cache of Report alone, so that
// "dapr doctor" sees a mistake that was made a moment later.
func (r *Recorder) notifyOfSymptoms(ctx context.Context) {
	if !r.Notifies() {
		return
	}
	r.asking.Lock()
	defer r.asking.Unlock()
	now := time.Now()
	if r.notifier.expected.Swap(false) {
		r.notifier.alertUntil = now.Add(alertTime)
	}
	if now.After(r.notifier.alertUntil) && now.Sub(r.notifier.surveyed) < idleSurvey {
		return
	}
	r.notifier.surveyed = now
	current := make(map[symptom.Subject]bool)
	var unreadySince time.Time
	for _, s := range r.reportWith(r.askSources(context.WithValue(ctx, unaskedKey{}, true))).Symptoms {
		if s.Kind == symptom.UnreadyWorker { // Many healthy apps connect before they listen.
			unreadySince = cmp.Or(r.notifier.unreadySince, now)
			if now.Sub(unreadySince) < symptom.Patience {
				r.Expect()
				continue
			}
		}
		current[s.Subject] = true
		if !r.notifier.lasting[s.Subject] && ctx.Err() == nil {
			s.Error = secrettext.MaskOutput(s.Error)
			r.Notify(symptom.Notice{Kind: symptom.NoticeLasting, Symptom: &s})
		}
	}
	r.notifier.lasting = current
	r.notifier.unreadySince = unreadySince
}

type outageKey struct{}

// Outage returns the context for a line of the log that says why something that the app uses cannot work. what is a
// plural such as "actors". "dapr run" then does not call the start a success.
func Outage(what string) context.Context {
	return context.WithValue(context.Background(), outageKey{}, what)
}
