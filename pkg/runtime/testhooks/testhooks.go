// Package testhooks is what the parts of a sidecar know of "dapr test". A part gets Hooks in its options, and may
// implement testapi.Prober and testapi.Drainer. Only package sidecar joins a test run and serves its routes.
package testhooks

import (
	"context"
	"net/url"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// Clock is the virtual time of a test run: the real time plus an offset that only grows.
type Clock interface {
	// Now returns the virtual time.
	Now() time.Time
	// SleepUntil waits for a virtual time, and reports whether it has come before ctx has ended.
	SleepUntil(ctx context.Context, t time.Time) bool
}

// Hooks let a test run see and change what a part does. They are nil outside "dapr test", so a part checks that before
// it prepares any argument. All methods are safe for concurrent use, and only those with a context block.
type Hooks interface {
	Clock

	// Begin keeps the run from being idle until end is called. what is a sentence, such as "the call GET /orders runs".
	Begin(what string) (end func())

	// Disturb is called before each attempt of a call, and waits for an injected delay. If the attempt must not be
	// made, it returns an Injected or the error of ctx.
	Disturb(ctx context.Context, at testapi.Site) error
	// Duplicates reports whether the app gets an event again that it has just processed.
	Duplicates(ctx context.Context, at testapi.Site) bool

	// CheckURL is called before a server is invoked by its URL. If it returns an error, the call must not be made.
	CheckURL(u *url.URL) error

	// RecordCall notes an attempt of a call between apps. It copies the body.
	RecordCall(c testapi.Call, body []byte)
	// RecordEvent notes an event that a broker has accepted. It copies the JSON.
	RecordEvent(e testapi.Event)

	// OwnsBroker reports whether a URL points to the run's own broker, and not to one that --real keeps.
	OwnsBroker(url string) bool
	// Drops reports whether a reset runs that drops the events of the broker with the URL.
	Drops(url string) bool
	// Era returns a text that differs after each reset.
	Era() string
}

// Of returns the hooks of a test mode, or nil for a nil one.
func Of(mode *testapi.Mode) Hooks {
	if mode == nil {
		return nil
	}
	return mode
}

// Now returns the virtual time, or the real time if hooks is nil.
func Now(hooks Hooks) time.Time {
	if hooks == nil {
		return time.Now()
	}
	return hooks.Now()
}

// Shorten returns the delay that a test run has before a retry, in place of the usual one. The first retry has the
// number 1.
func Shorten(retry int, usual time.Duration) time.Duration {
	if retry > testapi.QuickRetries {
		return usual
	}
	return min(usual, testapi.QuickPause)
}
