package sidecar

import (
	"context"

	"modernc.org/sqlite"
)

type ownProcessKey struct{}

// OwnProcess returns a context with which Main also sets what all code in the process shares: the default loggers, the
// number of processors, and how SQLite syncs. It is for a program's main function.
func OwnProcess(ctx context.Context) context.Context {
	return context.WithValue(ctx, ownProcessKey{}, true)
}

func ownsProcess(ctx context.Context) bool { return ctx.Value(ownProcessKey{}) != nil }

// useFdatasync makes SQLite's commits skip the file's timestamps, as its builds in Linux distributions do. The data and
// the file's size are still synced.
func useFdatasync() {
	_, _ = sqlite.Fdatasync(true) // macOS and Windows lack the call, and keep their own
}
