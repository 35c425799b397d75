package apps

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// RestartTimeout is how long Restart waits for one run of an app, unless its context has a deadline.
const RestartTimeout = 2 * time.Minute

// Restart ends an app after its running work, starts it again, and waits until it can be called. Its sidecar keeps
// running. Replicas restart one after the other, until one fails. Those that have ended or crash come first, so that a
// broken build ends no healthy one. The error wraps sidecarapi.ErrAppNotFound if the app does not run. namespace chooses
// among the apps with that ID.
func Restart(ctx context.Context, l layout.Layout, namespace sidecarapi.Namespace, appID string) error {
	l, found, findErr := findRuns(l, namespace, appID)
	ended, err := endedReplicas(l, namespace, appID, found)
	if err != nil || len(found)+len(ended) == 0 {
		return errors.Join(findErr, err)
	}
	for n, replica := range ended {
		started, err := startReplica(ctx, l, replica)
		isLast := n == len(ended)-1 && len(found) == 0
		if err != nil {
			return fmt.Errorf(`start %s: %w; see "dapr logs %s"`, nameOf(replica), err, appID)
		}
		if isLast || started.DaprdPID == 0 {
			continue
		}
		if err := started.settle(ctx, l); err != nil {
			return fmt.Errorf("start %s: %w", nameOf(replica), err)
		}
	}
	for n, entry := range unhealthyFirst(found) {
		i := describe(entry)
		err := i.restart(ctx, l)
		if err == nil && n < len(found)-1 {
			err = i.settle(ctx, l)
		}
		if err != nil {
			return fmt.Errorf("restart the app %s: %w", appID, err)
		}
	}
	return nil
}

func nameOf(a Inactive) string {
	if a.Replica == 0 {
		return "the app " + a.ID
	}
	return fmt.Sprintf("replica %d of the app %s", a.Replica, a.ID)
}

func unhealthyFirst(runs []instances.Instance) []instances.Instance {
	var healthy, others []instances.Instance
	for _, i := range runs {
		if isHealthy(i) {
			healthy = append(healthy, i)
		} else {
			others = append(others, i)
		}
	}
	return append(others, healthy...)
}

func (i Instance) restart(ctx context.Context, l layout.Layout) error {
	if i.abandoned() {
		return fmt.Errorf(`its "dapr run" has ended: use "dapr stop %s", and run it again`, i.AppID)
	}
	request, err := process.AskForRestart(instances.RestartFile(l.Instances(), i.DaprdPID))
	switch {
	case errors.Is(err, fs.ErrNotExist) && i.Command == "":
		return errors.New(`"dapr run" has not started it, only its sidecar runs here: restart it where you started it`)
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf(`its "dapr run" is ending, or of an older version: use "dapr stop %s", and run it again`, i.AppID)
	case err != nil:
		return err
	}
	up := false
	err = process.Poll(ctx, restartDeadline(ctx), func() (done bool, err error) {
		up, err = i.restarted(l, request)
		return up, err
	})
	switch {
	case up || err != nil:
		return err
	case errors.Is(ctx.Err(), context.Canceled):
		return errors.New("the wait was interrupted; the restart continues")
	case i.AppPort > 0:
		return fmt.Errorf(`it does not listen on port %d in time; nothing was stopped, see "dapr logs %s"`, i.AppPort, i.AppID)
	}
	return fmt.Errorf(`it has not started in time; nothing was stopped, see "dapr logs %s"`, i.AppID)
}

func restartDeadline(ctx context.Context) time.Time {
	if deadline, limited := ctx.Deadline(); limited {
		return deadline
	}
	return time.Now().Add(RestartTimeout)
}

// restarted reports whether the app can be called after a request. It returns an error if that will not happen.
func (i Instance) restarted(l layout.Layout, request int64) (bool, error) {
	running, err := instances.Find(l.Instances(), i.AppID)
	if err != nil {
		return false, err
	}
	at := slices.IndexFunc(running, func(other instances.Instance) bool { return other.PID == i.DaprdPID })
	if at < 0 || Abandoned(running[at]) {
		return false, fmt.Errorf(`its run has ended; see "dapr logs %s"`, i.AppID)
	}
	if served, _ := strconv.ParseInt(running[at].Extended[instances.KeyRestart], 10, 64); served < request { // 0 before the first
		return false, nil
	}
	if code, exited := running[at].AppExitCode(); exited {
		return false, fmt.Errorf(`it exited with code %d; see "dapr logs %s"`, code, i.AppID)
	}
	return true, nil
}
