package admission

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// maxExcuses is how often a handler runs again because of an overload, before its failure counts.
const maxExcuses = 5

// ErrOverloaded matches, in errors.Is, a failure that an overload of the sidecar may have caused. Unlike a refused call,
// the work may have had an effect. Such a failure uses up no retry of stored work, and opens no circuit breaker.
var ErrOverloaded = errors.New("the sidecar was overloaded")

// Excused returns an error with the text of err that also matches ErrOverloaded.
func Excused(err error) error { return excused{err} }

type excused struct{ error }

func (e excused) Unwrap() error { return e.error }

func (excused) Is(target error) bool { return target == ErrOverloaded }

// Watch notices whether overload harms a request while one of the app's handlers runs. The sidecar cannot tell which
// handler has sent a request, so every request counts. The zero value notices nothing.
type Watch struct {
	harm   *atomic.Pointer[time.Time]
	before *time.Time // its value at the start
}

// Watch returns a Watch that begins now.
func (l *Load) Watch() Watch {
	if l == nil {
		return Watch{}
	}
	return Watch{&l.lastHarm, l.lastHarm.Load()}
}

// WatchWithoutOutages is Watch for work whose failure is an ordinary result, so that a silent server must not repeat it.
func (l *Load) WatchWithoutOutages() Watch {
	if l == nil {
		return Watch{}
	}
	return Watch{&l.lastOverload, l.lastOverload.Load()}
}

// Overloaded reports whether a request was refused, or has run out of time in a queue, since the watch began. That must
// be recent: a job that fails an hour later has another cause.
func (w Watch) Overloaded() bool {
	return w.harm != nil && w.harm.Load() != w.before && time.Since(*w.harm.Load()) < MaxWait
}

// Excuse passes the error of a handler through Excused if the overload may have caused it. err may be nil.
func (w Watch) Excuse(err error) error {
	if err != nil && (w.Overloaded() || errors.Is(err, ErrBusy)) {
		return Excused(err)
	}
	return err
}

// Excuses counts how often an overload has excused one piece of stored work, such as an event.
type Excuses struct{ used int }

// Cover reports whether the work runs again after an error, which may be nil, without using up a retry. Work that the
// sidecar itself has refused has not reached its handler, so it needs no excuse.
func (e *Excuses) Cover(err error) bool {
	if errors.Is(err, ErrBusy) {
		return true
	}
	if e.used == maxExcuses || !errors.Is(err, ErrOverloaded) {
		return false
	}
	e.used++
	return true
}

// Pause waits until the overload has passed, or for about MaxWait, so that a few excuses outlast a long overload. It
// reports false if ctx ends first.
func (e *Excuses) Pause(ctx context.Context, l *Load) bool {
	for end := time.Now().Add(MaxWait); ; {
		watch := l.Watch()
		if !backoff.Sleep(ctx, backoff.Jitter(RetryAfter<<e.used)) {
			return false
		}
		if !watch.Overloaded() || time.Now().After(end) {
			return true
		}
	}
}
