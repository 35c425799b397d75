// Package failures decides what follows the failure of an activity or a workflow, by the settings activityRetries and
// onFailure, and encodes what the engine stores about it. It does no I/O.
package failures

import (
	"cmp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// The defaults of an entry of activityRetries.
const (
	defaultMaxAttempts = 10
	defaultInterval    = time.Second
	defaultMaxInterval = 5 * time.Minute
)

// Policy has the settings. The zero value retries and stalls nothing.
type Policy struct {
	Retries   []resource.ActivityRetry
	OnFailure []resource.FailureRule
}

// entryFor returns the entry with a name, or else the entry without one, or nil. The latter does not apply to the sidecar's
// built-in workflows, whose callers expect the error of a tool.
func entryFor[T any](entries []T, name string, nameOf func(*T) string) (found *T) {
	for i := range entries {
		switch entry := &entries[i]; {
		case nameOf(entry) == name:
			return entry
		case nameOf(entry) == "" && !reservedactor.Is(name):
			found = entry
		}
	}
	return found
}

func (p Policy) retryOf(activity string) *resource.ActivityRetry {
	return entryFor(p.Retries, activity, func(r *resource.ActivityRetry) string { return r.Name })
}

// MaxAttempts returns how many attempts an activity gets, or -1 for no limit.
func (p Policy) MaxAttempts(activity string) int {
	switch r := p.retryOf(activity); {
	case r == nil:
		return 1
	case r.MaxAttempts != nil:
		return *r.MaxAttempts
	}
	return defaultMaxAttempts
}

// Pause returns the time, without jitter, from the failure of an activity to its next attempt. failed counts the failed
// attempts, including this one. ok is false if the workflow gets the failure instead.
func (p Policy) Pause(activity string, failed int, failure *protos.TaskFailureDetails) (pause time.Duration, ok bool) {
	r, limit := p.retryOf(activity), p.MaxAttempts(activity)
	exhausted := limit >= 0 && failed >= limit
	if r == nil || exhausted || p.Forbids(activity, failure) {
		return 0, false
	}
	first := cmp.Or(time.Duration(r.Interval), defaultInterval)
	longest := cmp.Or(time.Duration(r.MaxInterval), max(first, defaultMaxInterval))
	doublings := max(failed-1, 0)
	if first > longest>>doublings {
		return longest, true
	}
	return first << doublings, true
}

// Forbids reports whether the error of an activity or its entry says "do not retry". Python's NonRetryableError says so only by its type.
// The flag means nothing in the error of a workflow, where the .NET SDK always sets it.
func (p Policy) Forbids(activity string, failure *protos.TaskFailureDetails) bool {
	if r := p.retryOf(activity); r != nil {
		if p.MaxAttempts(activity) == 1 || isNamed(failure, r.Except) {
			return true
		}
	}
	return failure.GetIsNonRetriable() || hasName(failure.GetErrorType(), "NonRetryable")
}

// Covers reports whether an activity has an entry, which is the user's word that it may run again after a failure.
func (p Policy) Covers(activity string) bool { return p.retryOf(activity) != nil }

// RepeatsAnyError reports whether an activity has an entry that says "do not retry" for no error.
func (p Policy) RepeatsAnyError(activity string) bool {
	r := p.retryOf(activity)
	return r != nil && p.MaxAttempts(activity) != 1 && len(r.Except) == 0
}

// Stalls reports whether an uncaught error stalls an instance of a workflow. events are the instance's events, oldest
// first. They are needed because SDKs drop the type of a step's error when they pass the error on.
func (p Policy) Stalls(workflow string, failure *protos.TaskFailureDetails, events ...[]*protos.HistoryEvent) bool {
	r := entryFor(p.OnFailure, workflow, func(r *resource.FailureRule) string { return r.Name })
	if r == nil || !strings.EqualFold(r.Action, "stall") {
		return false
	}
	return !isNamed(failure, r.Except) && !isNamed(detailsOf(Cause(failure, events...)), r.Except)
}

func detailsOf(e *protos.HistoryEvent) *protos.TaskFailureDetails {
	return cmp.Or(e.GetTaskFailed().GetFailureDetails(), e.GetChildWorkflowInstanceFailed().GetFailureDetails())
}

// isNamed reports whether the type or the message of a failure, or of one that it wraps, has one of some names. Messages
// count because errors in Go and JavaScript often have no type of their own.
func isNamed(failure *protos.TaskFailureDetails, names []string) bool {
	for f := failure; f != nil; f = f.GetInnerFailure() {
		for _, name := range names {
			if hasName(f.GetErrorType(), name) || hasName(f.GetErrorMessage(), name) {
				return true
			}
		}
	}
	return false
}

// hasName is hasWords for the name of an error, which may omit the usual ending of a class.
func hasName(text, name string) bool {
	return hasWords(text, name) || hasWords(text, name+"Error") || hasWords(text, name+"Exception")
}

// hasWords reports whether a text contains some whole words. "shop.Declined" has "Declined", and "NotDeclined" does not.
func hasWords(text, words string) bool {
	inWord := func(r rune) bool { return r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r) }
	for at := range len(text) {
		rest, found := strings.CutPrefix(text[at:], words)
		if !found {
			continue
		}
		before, _ := utf8.DecodeLastRuneInString(text[:at])
		after, _ := utf8.DecodeRuneInString(rest)
		if !inWord(before) && !inWord(after) {
			return true
		}
	}
	return false
}
