package driverreport

import (
	"context"
	"sync"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// This file records why a subscription or an input binding gets no events.
//
// A block sees the errors that a driver returns. Many drivers go on in the background after they have subscribed. They
// reach the block through the context of that call, with Report, Mention and Restart. These do nothing with another context.

const (
	// relapse is how soon after a success a failure continues the last one. Some servers accept a subscription
	// each time, and then refuse its first read.
	relapse = 15 * time.Second
	// mentionLasts is how long an error counts whose end nobody reports.
	mentionLasts = time.Minute
	// maxReason is the length limit of a reason in bytes.
	maxReason = 1000
)

// Receivers has the statuses of a block. The zero value is empty. It is safe for concurrent use.
type Receivers struct {
	// Kind is the Kind of the entries.
	Kind string

	statuses sync.Map
}

// Add returns the status of a subscription, or of a binding if topic is empty. The caller must call remove.
func (l *Receivers) Add(component, topic string, secrets *secrettext.Hider) (s *Receiving, remove func()) {
	s = &Receiving{component: component, topic: topic, secrets: secrets, failures: make(map[string]failure)}
	l.statuses.Store(s, nil)
	return s, func() { l.statuses.Delete(s) }
}

// Describe adds those that cannot receive to the sidecar's metadata.
func (l *Receivers) Describe(res *runtimev1.GetMetadataResponse) {
	for s := range l.statuses.Range {
		if e, failing := s.(*Receiving).entry(); failing {
			e.Kind = l.Kind
			symptom.AddNotReceiving(res, e)
		}
	}
}

// Receiving says whether one subscription or binding receives. It is safe for concurrent use.
type Receiving struct {
	component, topic string
	secrets          *secrettext.Hider

	mu sync.Mutex
	// failures has the last failure of each part. The whole is the part "".
	failures map[string]failure
	// resumed is when it last tried to subscribe, or the end of a later failure that is forgotten.
	resumed time.Time
}

type failure struct {
	reason string
	// until is zero while the failure has no known end.
	since, until time.Time
}

func (f failure) endedBefore(t time.Time) bool { return !f.until.IsZero() && !f.until.After(t) }

// Since returns since when events can arrive without an interruption, or the zero time if they cannot.
func (s *Receiving) Since() time.Time {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	since := s.resumed
	for _, f := range s.failures {
		if !f.endedBefore(now) {
			return time.Time{}
		}
		if f.until.After(since) {
			since = f.until
		}
	}
	return since
}

// Set records the error that keeps all events away, or with nil that they can arrive.
func (s *Receiving) Set(err error) { s.set("", err, time.Time{}) }

func (s *Receiving) set(part string, err error, until time.Time) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	f, known := s.failures[part]
	if part == "" {
		s.resumed = now
	}
	if known && f.endedBefore(now.Add(-relapse)) {
		if f.until.After(s.resumed) {
			s.resumed = f.until
		}
		delete(s.failures, part)
		known = false
	}
	if err == nil {
		if known && !f.endedBefore(now) {
			f.until = now
			s.failures[part] = f
		}
		return
	}
	if !known {
		f.since = now
	}
	reason := s.secrets.Err(err).Error()
	s.failures[part] = failure{reason: printable.Head(reason, maxReason), since: f.since, until: until}
}

// entry returns the oldest failure that has not ended.
func (s *Receiving) entry() (e symptom.NotReceivingEntry, failing bool) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.failures {
		older := !failing || f.since.Before(e.Since)
		if older && !f.endedBefore(now) {
			e = symptom.NotReceivingEntry{Component: s.component, Topic: s.topic, Reason: f.reason, Since: f.since.UTC()}
			failing = true
		}
	}
	return e, failing
}

// attempt is one call of a driver that subscribes.
type attempt struct {
	status *Receiving
	end    context.CancelCauseFunc
	ended  func() error
}

type attemptKey struct{}

// Begin returns the context for subscribing with a driver. It ends with end, or when the driver calls Restart. What the
// driver has reported in an earlier context no longer counts.
func (s *Receiving) Begin(parent context.Context) (ctx context.Context, end context.CancelCauseFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resumed = time.Time{}
	for part := range s.failures {
		if part != "" {
			delete(s.failures, part)
		}
	}
	ctx, end = context.WithCancelCause(parent)
	return context.WithValue(ctx, attemptKey{}, &attempt{status: s, end: end, ended: ctx.Err}), end
}

// Report records the error of a part, such as a shard, for which the driver tries again by itself. Nil says that the part
// works. The name of the part must not be empty. The driver writes the log.
func Report(ctx context.Context, part string, err error) { report(ctx, part, err, time.Time{}) }

// Mention is Report for a driver that cannot say when it works again. The error counts for a minute.
func Mention(ctx context.Context, err error) {
	report(ctx, "mentioned", err, time.Now().Add(mentionLasts))
}

func report(ctx context.Context, part string, err error, until time.Time) {
	if a, ok := ctx.Value(attemptKey{}).(*attempt); ok && a.ended() == nil {
		a.status.set(part, err, until)
	}
}

// Restart makes the block end the subscription, log the error and subscribe again.
func Restart(ctx context.Context, err error) {
	if a, ok := ctx.Value(attemptKey{}).(*attempt); ok {
		a.end(err)
	}
}
