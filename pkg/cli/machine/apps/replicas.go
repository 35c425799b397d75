package apps

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// settleTime is how long a replica must stay up before the next one restarts. Many apps listen first, and then find
// that they cannot work.
const settleTime = time.Second

// inactiveOf returns those notes that are about an app. running has its sidecars, whose namespace wins.
func inactiveOf(notes []Inactive, namespace sidecarapi.Namespace, appID string, running []instances.Instance) []Inactive {
	candidates := running
	if len(running) == 0 {
		for _, a := range notes {
			candidates = append(candidates, instances.Instance{AppID: a.ID, Namespace: a.Namespace})
		}
	}
	chosen, err := namespace.Choose(candidates, appID)
	if err != nil {
		return nil
	}
	in := Inactive{Namespace: chosen[0].Namespace}.InNamespace()
	return slices.DeleteFunc(slices.Clone(notes), func(a Inactive) bool { return a.ID != appID || a.InNamespace() != in })
}

// endedReplicas returns the replicas that a restart of an app starts, because they have ended while their run goes on.
func endedReplicas(l layout.Layout, namespace sidecarapi.Namespace, appID string, running []instances.Instance) ([]Inactive, error) {
	notes, err := ListInactive(l.Instances())
	return slices.DeleteFunc(inactiveOf(notes, namespace, appID, running), func(a Inactive) bool {
		if len(a.WaitsFor) > 0 {
			return true
		}
		if len(running) == 0 {
			return a.Stopped
		}
		// If its run has no other replica, another run has taken their place.
		return !slices.ContainsFunc(running, func(i instances.Instance) bool { return describe(i).CLIPID == a.CLIPID })
	}), err
}

// startReplica waits until the app is up, and returns its new sidecar. That is zero if the app has done its work and ended.
func startReplica(ctx context.Context, l layout.Layout, replica Inactive) (started Instance, err error) {
	before, err := instances.Find(l.Instances(), replica.ID)
	if err != nil {
		return started, err
	}
	if err := replica.AskToStart(); err != nil {
		return started, err
	}
	isNew := func(i instances.Instance) bool {
		isOld := slices.ContainsFunc(before, func(old instances.Instance) bool { return old.PID == i.PID })
		return !isOld && describe(i).CLIPID == replica.CLIPID
	}
	done := false
	err = process.Poll(ctx, restartDeadline(ctx), func() (bool, error) {
		notes, err := ListInactive(l.Instances())
		if err != nil {
			return false, err
		}
		if at := slices.IndexFunc(notes, replica.IsFollowedBy); at >= 0 {
			done = true
			return true, failureOf(notes[at])
		}
		running, err := instances.Find(l.Instances(), replica.ID)
		at := slices.IndexFunc(running, isNew)
		if at < 0 {
			return false, err
		}
		if code, exited := running[at].AppExitCode(); exited {
			return false, fmt.Errorf("it has ended again, with code %d", code)
		}
		started = describe(running[at])
		done = isUp(ctx, running[at])
		return done, nil
	})
	if err == nil && !done {
		err = errors.New("it is not ready yet, and keeps starting")
	}
	return started, err
}

func failureOf(a Inactive) error {
	if a.ExitCode == 0 {
		return nil
	}
	return fmt.Errorf("it has ended again, with code %d", a.ExitCode)
}

func isUp(ctx context.Context, i instances.Instance) bool {
	if !HistoryOf(i).Up {
		return false
	}
	ready, _, _ := sidecarapi.Of(i).Health(ctx)
	return ready
}

// isHealthy reports whether the app of a sidecar may be serving.
func isHealthy(i instances.Instance) bool {
	history := HistoryOf(i)
	_, exited := i.AppExitCode()
	isNotUp := !history.Started.IsZero() && !history.Up
	return !exited && !isNotUp && !history.Loops(time.Now())
}

// settle returns an error unless a replica that has just come up stays up for settleTime.
func (i Instance) settle(ctx context.Context, l layout.Layout) error {
	if !backoff.Sleep(ctx, settleTime) {
		return errors.New("the wait has ended before all replicas have restarted")
	}
	running, err := instances.Find(l.Instances(), i.AppID)
	staysUp := slices.ContainsFunc(running, func(other instances.Instance) bool { return other.PID == i.DaprdPID && isHealthy(other) })
	if err == nil && !staysUp {
		return fmt.Errorf(`it has ended right after its start; see "dapr logs %s"`, i.AppID)
	}
	return err
}
