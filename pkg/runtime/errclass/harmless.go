package errclass

import (
	"errors"
	"log/slog"

	contrib "github.com/dapr/components-contrib/state"
)

// Harmless says why an error needs nobody's attention, so that it causes neither a warning nor a symptom. It is
// independent of the Class, and changes no retry, metric or response. It is also a target for errors.Is.
type Harmless string

const (
	// Missing means that what the caller has looked for does not exist, such as a job or a secret.
	Missing Harmless = "not found"
	// AppAway means that an attempt has not reached the app, because that is starting, stopping, down or unhealthy. Every
	// restart causes such attempts. If the state lasts, the app's sidecar reports the state itself.
	AppAway Harmless = "the app is away"
)

// Error implements error.
func (h Harmless) Error() string { return string(h) }

// Mark returns an error that matches h, wraps err and has its text. It returns nil for nil.
func (h Harmless) Mark(err error) error {
	if err == nil {
		return nil
	}
	return &marked{err, h}
}

// MarkMissing marks the error with which a component says that it lacks the requested item, as Rejected and Missing.
func MarkMissing(err error) error { return Rejected.Mark(Missing.Mark(err)) }

// IsNormalResult reports whether an error, which may be nil, is a response of a target that works: something is Missing,
// or another write has won an ETag conflict. Dapr's API gives some of these the status 500.
func IsNormalResult(err error) bool {
	if conflict, ok := errors.AsType[*contrib.ETagError](err); ok {
		return conflict.Kind() == contrib.ETagMismatch
	}
	return errors.Is(err, Missing)
}

// IsHarmless reports whether an error, which may be nil, is a normal result or is marked with AppAway.
func IsHarmless(err error) bool { return IsNormalResult(err) || errors.Is(err, AppAway) }

// LevelOfAttempt returns the level at which the log has a failed attempt to pass work to the app.
func LevelOfAttempt(err error) slog.Level {
	if errors.Is(err, AppAway) {
		return slog.LevelInfo
	}
	return slog.LevelWarn
}
