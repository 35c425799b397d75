package apps

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// stopInactive cancels the restarts of apps without a sidecar, and forgets the crashes of those whose run has ended.
// found is false if no note was about either.
func stopInactive(ctx context.Context, l layout.Layout, notes []Inactive) (found bool, err error) {
	forgotten, err := ForgetCrashes(l, func(a Inactive) bool { return slices.ContainsFunc(notes, a.Same) })
	found = len(forgotten) > 0
	for _, a := range notes {
		if a.Restarts && a.RunEnded.IsZero() {
			found = true
			err = errors.Join(err, cancelRestart(ctx, l, a))
		}
	}
	return found, err
}

func cancelRestart(ctx context.Context, l layout.Layout, a Inactive) error {
	asked := time.Now()
	if err := a.AskToStop(); err != nil {
		return err
	}
	isSeen := false
	err := process.Poll(ctx, time.Now().Add(stopTimeout), func() (bool, error) {
		notes, err := ListInactive(l.Instances())
		isSeen = slices.ContainsFunc(notes, func(next Inactive) bool { return a.IsFollowedBy(next) && next.Stopped })
		isSeen = isSeen || !process.Alive(a.CLIPID)
		if !isSeen && hasRestarted(l, a, asked) {
			return false, errors.New("it has just restarted: stop it again")
		}
		return isSeen, err
	})
	if err == nil && !isSeen {
		return fmt.Errorf(`its "dapr run" (process %d) does not respond`, a.CLIPID)
	}
	return err
}

// hasRestarted reports whether the run of a note has started a sidecar for the app since a time.
func hasRestarted(l layout.Layout, a Inactive, since time.Time) bool {
	running, _ := instances.Find(l.Instances(), a.ID) // the caller has just read the same directory
	return slices.ContainsFunc(running, func(i instances.Instance) bool {
		return describe(i).CLIPID == a.CLIPID && i.Started.After(since)
	})
}

// stopWithInactive is stopWhole, and also ends the runs that have no sidecar at the moment. It forgets the crashes that
// match, and returns the IDs of all these apps, sorted.
func stopWithInactive(ctx context.Context, l layout.Layout, found []instances.Instance, matches func(Inactive) bool) ([]string, error) {
	notes, listErr := ListInactive(l.Instances())
	var stopped []string
	var stopErr error
	var asked []int
	for _, a := range notes {
		hasSidecar := slices.ContainsFunc(found, func(i instances.Instance) bool { return describe(i).CLIPID == a.CLIPID })
		if !matches(a) || a.CLIPID == 0 {
			continue
		}
		if a.Restarts || !hasSidecar {
			stopped = append(stopped, a.ID)
		}
		if !hasSidecar && !slices.Contains(asked, a.CLIPID) {
			asked = append(asked, a.CLIPID)
			_ = process.RequestStop(a.CLIPID) // it fails if the run has ended, and awaitEnd reports one that has not
		}
	}
	if len(found) > 0 {
		var ids []string
		ids, stopErr = stopWhole(ctx, l, found)
		stopped = append(stopped, ids...)
	}
	endErr := awaitEnd(ctx, asked, stopTimeout)
	forgotten, err := ForgetCrashes(l, matches)
	stopped = append(stopped, forgotten...)
	slices.Sort(stopped)
	return slices.Compact(stopped), errors.Join(listErr, stopErr, endErr, err)
}
