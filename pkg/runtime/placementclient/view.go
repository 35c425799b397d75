package placementclient

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

var errLeaseEnded = errors.New("placement has not renewed its lease in time")

// view is what the client knows at one moment. It is immutable.
type view struct {
	// types are those that the sidecar wants to host, sorted.
	types   []string
	leaving bool

	// tables has the valid tables, if unlocked is set, and then the announced ones. Several are
	// announced if a stream ended during a round: other sidecars may have begun to use any of them.
	tables   []tables
	unlocked bool
	// reason says why unlocked is not set.
	reason error
	outage outage
	// losing is set from the loss of the tables until Lost has returned.
	losing bool
	// former has the tables from before a planned shutdown of placement. It is nil again when another
	// placement has renewed or replaced them.
	former []tables

	connected bool
	// expires is the end of the lease. It is zero with Dapr's protocol.
	expires time.Time
	// resumable is set if the lease outlasts the stream.
	resumable bool

	// replaced is closed when there is a newer view.
	replaced chan struct{}
}

func (v *view) expired() bool { return !v.expires.IsZero() && time.Until(v.expires) <= 0 }

func (v *view) outlastsStream() bool { return v.unlocked && v.resumable }

func (v *view) valid() error {
	if v.unlocked && !v.expired() {
		return nil
	}
	kind := ErrNoPlacement
	if v.former != nil {
		kind = fmt.Errorf("%w: %w", ErrNoPlacement, ErrShutDown)
	}
	if v.unlocked {
		return fmt.Errorf("%w: %w", kind, errLeaseEnded)
	}
	return fmt.Errorf("%w: %v", kind, v.reason) //nolint:errorlint // callers must not take placement's gRPC status for their own
}

// owner returns the host of an actor, which is zero if there is none. stable is set if all
// tables agree. There must be tables.
func (v *view) owner(actorType, id string) (host Host, stable bool) {
	first := v.tables[0][actorType]
	host = first.owner(id)
	for _, t := range v.tables[1:] {
		if t[actorType] != first && t[actorType].owner(id) != host {
			return Host{}, false
		}
	}
	return host, true
}

// lists reports whether any of the tables has the host.
func (v *view) lists(host Host) bool {
	return slices.ContainsFunc(v.tables, func(t tables) bool {
		for _, hosts := range t {
			if hosts.has(host) {
				return true
			}
		}
		return false
	})
}
