package admission

import (
	"errors"
	"time"
)

// harmLasts is how long after a refusal a handler may fail because of it. A job that fails an hour later has another cause.
const harmLasts = 30 * time.Second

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
	load   *Load
	before *time.Time // Load.lastHarm at the start
}

// Watch returns a Watch that begins now.
func (l *Load) Watch() Watch {
	if l == nil {
		return Watch{}
	}
	return Watch{l, l.lastHarm.Load()}
}

// Overloaded reports whether a request was refused, crowded out or delayed for long lately, and since the watch began.
func (w Watch) Overloaded() bool {
	if w.load == nil {
		return false
	}
	last := w.load.lastHarm.Load()
	return last != w.before && time.Since(*last) < harmLasts
}

// Excuse passes the error of a handler through Excused if the overload may have caused it. err may be nil.
func (w Watch) Excuse(err error) error {
	if err != nil && (w.Overloaded() || errors.Is(err, ErrBusy)) {
		return Excused(err)
	}
	return err
}
