package apps

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/internal/apps/inactiveapps"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/instances"
)

// startEndedReplicas starts the replicas that have ended while others of the same run kept running.
func startEndedReplicas(ctx context.Context, l layout.Layout, appID, namespace string) error {
	ended, err := inactiveapps.EndedReplicas(l.Instances(), appID, namespace)
	for _, replica := range ended {
		if err := startReplica(ctx, l, replica); err != nil {
			return fmt.Errorf(`start replica %d of the app %s: %w; see "dapr logs %[2]s"`, replica.Replica, appID, err)
		}
	}
	return err
}

// startReplica waits until the app has a new sidecar that is ready.
func startReplica(ctx context.Context, l layout.Layout, replica inactiveapps.App) error {
	before, err := instances.Find(l.Instances(), replica.ID)
	// If its run has no other replica, the user has stopped them all, and another run has taken their place.
	if !slices.ContainsFunc(before, func(i instances.Instance) bool { return describe(i).CLIPID == replica.CLIPID }) {
		return err
	}
	if err := replica.AskToStart(); err != nil {
		return err
	}
	isNewAndReady := func(i instances.Instance) bool {
		if slices.ContainsFunc(before, func(old instances.Instance) bool { return old.PID == i.PID }) {
			return false
		}
		ready, _, _ := sidecarapi.Of(i).Health(ctx)
		return ready
	}
	up := false
	err = process.Poll(ctx, restartDeadline(ctx), func() (bool, error) {
		ended, err := inactiveapps.EndedReplicas(l.Instances(), replica.ID, replica.Namespace)
		if err != nil {
			return false, err
		}
		for _, a := range ended {
			if a.CLIPID == replica.CLIPID && a.Replica == replica.Replica && !a.Same(replica) {
				return false, fmt.Errorf("it has ended again, with code %d", a.ExitCode)
			}
		}
		running, err := instances.Find(l.Instances(), replica.ID)
		up = slices.ContainsFunc(running, isNewAndReady)
		return up, err
	})
	if err == nil && !up {
		return errors.New("it is not ready yet, and keeps starting")
	}
	return err
}
