// Package standby decides whether the workers of a replica get work while its app is not ready.
//
// A worker often connects before its app opens its port, and may outlive a start that fails. The activities of such a
// worker fail, and with them their workflows. But some apps await a workflow before they listen.
package standby

import "time"

// StartWait is how long work waits for the app while no ready replica has a worker.
const StartWait = 30 * time.Second

// Role says what the workers of a replica get.
type Role int

// The roles. All but Regular apply to an app that is not ready.
const (
	// Regular workers get their share of the work.
	Regular Role = iota
	// Held workers get nothing.
	Held
	// Finishing workers get nothing new, but still run activities.
	Finishing
	// LastResort workers get work, because no ready replica has a worker.
	LastResort
)

// Works reports whether the workers get new work.
func (r Role) Works() bool { return r == Regular || r == LastResort }

// Facts are what a replica whose app is not ready knows at one moment.
type Facts struct {
	// Connected says that it has a worker, and Busy that it runs activities.
	Connected, Busy bool
	// Awaited says that a client of its sidecar waits for an instance.
	Awaited bool
	// Known says that it has placement's tables, and ReadyElsewhere that they show a ready replica with a worker.
	Known, ReadyElsewhere bool
}

// Status is the result of the last decision. The zero value means that the app is ready.
type Status struct {
	Role Role
	// WaitingSince is when StartWait has begun, or zero.
	WaitingSince time.Time
}

// Next returns the status that follows s while the app is not ready.
func (s Status) Next(f Facts, now time.Time) Status {
	switch {
	case !f.Connected:
		return Status{Role: Held}
	case !f.Known: // After an outage of placement, the ready replicas get the whole wait to return.
		return Status{Role: s.Role}
	case f.ReadyElsewhere && f.Busy && s.Role != Held:
		return Status{Role: Finishing}
	case f.ReadyElsewhere:
		return Status{Role: Held}
	case s.Role != Held, f.Awaited:
		return Status{Role: LastResort}
	case s.WaitingSince.IsZero():
		return Status{Role: Held, WaitingSince: now}
	case now.Sub(s.WaitingSince) >= StartWait:
		return Status{Role: LastResort}
	}
	return s
}
