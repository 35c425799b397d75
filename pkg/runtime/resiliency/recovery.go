package resiliency

import (
	"log/slog"
	"sync/atomic"
	"time"
)

// Recovery tells the log when calls of a target are repeated, and when they work again. Otherwise nobody would see
// why an app waits. A nil *Recovery does nothing. It is safe for concurrent use.
type Recovery struct {
	log    *slog.Logger
	target string

	retrying atomic.Bool
	told     atomic.Int64 // when the log got the last warning, in Unix seconds
}

// recoveryPause is how many seconds pass before the log has the same message again. Some calls of a target may
// always fail, such as those of a missing page.
const recoveryPause = 10

func (r *Recovery) retry(err error, pause time.Duration) {
	now := time.Now().Unix()
	if r.retrying.Load() || now-r.told.Load() < recoveryPause || !r.retrying.CompareAndSwap(false, true) {
		return
	}
	r.told.Store(now)
	r.log.Warn("Error processing operation "+r.target+". Retrying...", "error", err, "pause", pause)
}

// Succeeded notes that a call has succeeded.
func (r *Recovery) Succeeded() {
	if r != nil && r.retrying.Load() && r.retrying.CompareAndSwap(true, false) {
		r.log.Info("Recovered processing operation " + r.target + ".")
	}
}

// operation is the name of the target in messages, as in Dapr.
func (t Target) operation() string {
	switch t.direction {
	case "Outbound":
		return "component[" + t.name + "] output"
	case "Inbound":
		return "component[" + t.name + "] input"
	}
	if t.kind == actorKind {
		return "actor[" + t.name + "]"
	}
	return "endpoint[" + t.name + "]"
}
