package workflow

import "time"

// This file decides whether the workers of a replica get work while its app is not ready.
//
// A worker often connects before its app opens its port, and may outlive a start that fails. The activities of such a
// worker fail, and with them their workflows. But some apps await a workflow before they listen.

// standbyStartWait is how long work waits for the app while no ready replica has a worker.
const standbyStartWait = 30 * time.Second

// workerRole says what the workers of a replica get.
type workerRole int

// The roles. All but roleRegular apply to an app that is not ready.
const (
	// roleRegular workers get their share of the work.
	roleRegular workerRole = iota
	// roleHeld workers get nothing.
	roleHeld
	// roleFinishing workers get nothing new, but still run activities.
	roleFinishing
	// roleLastResort workers get work, because no ready replica has a worker.
	roleLastResort
)

// Works reports whether the workers get new work.
func (r workerRole) Works() bool { return r == roleRegular || r == roleLastResort }

// standbyFacts are what a replica whose app is not ready knows at one moment.
type standbyFacts struct {
	// Connected says that it has a worker, and Busy that it runs activities.
	Connected, Busy bool
	// Awaited says that a client of its sidecar waits for an instance.
	Awaited bool
	// Known says that it has placement's tables, and ReadyElsewhere that they show a ready replica with a worker.
	Known, ReadyElsewhere bool
}

// standbyStatus is the result of the last decision. The zero value means that the app is ready.
type standbyStatus struct {
	Role workerRole
	// WaitingSince is when standbyStartWait has begun, or zero.
	WaitingSince time.Time
}

// Next returns the status that follows s while the app is not ready.
func (s standbyStatus) Next(f standbyFacts, now time.Time) standbyStatus {
	switch {
	case !f.Connected:
		return standbyStatus{Role: roleHeld}
	case !f.Known: // After an outage of placement, the ready replicas get the whole wait to return.
		return standbyStatus{Role: s.Role}
	case f.ReadyElsewhere && f.Busy && s.Role != roleHeld:
		return standbyStatus{Role: roleFinishing}
	case f.ReadyElsewhere:
		return standbyStatus{Role: roleHeld}
	case s.Role != roleHeld, f.Awaited:
		return standbyStatus{Role: roleLastResort}
	case s.WaitingSince.IsZero():
		return standbyStatus{Role: roleHeld, WaitingSince: now}
	case now.Sub(s.WaitingSince) >= standbyStartWait:
		return standbyStatus{Role: roleLastResort}
	}
	return s
}
