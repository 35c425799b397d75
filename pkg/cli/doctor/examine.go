package doctor

import (
	"context"
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
)

// checkTimeout is the time limit of one check.
const checkTimeout = 30 * time.Second

// check is a check of an M: a machine or a cluster.
type check[M any] struct {
	name string
	// run returns its findings, or an error if it could not check. It need not tell timeouts from other errors.
	run func(context.Context, M) ([]Finding, error)
}

// examine runs the checks one after the other.
func examine[M any](ctx context.Context, m M, checks []check[M]) []Finding {
	var all []Finding
	for _, c := range checks {
		if ctx.Err() != nil {
			break
		}
		for _, f := range runCheck(ctx, m, c) {
			f.Check = c.name
			all = append(all, f)
		}
	}
	return all
}

// runCheck returns the findings of a check, but none that follows from a timeout or a cancellation.
func runCheck[M any](ctx context.Context, m M, c check[M]) []Finding {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	found, err := c.run(ctx, m)

	// Everything that the check has tried since the end of ctx has failed, so each finding may be wrong. After a pause
	// of the process, the timer of ctx can be later than those of the check.
	deadline, _ := ctx.Deadline()
	switch {
	case !time.Now().Before(deadline):
		return []Finding{inconclusive(c.name, "the check timed out")}
	case ctx.Err() != nil:
		return []Finding{inconclusive(c.name, "the check was canceled")}
	case err != nil:
		found = append(found, unchecked(c.name, unknown(err)))
	}
	for i, f := range found {
		if f.Interruption != "" {
			found[i] = inconclusive(c.name, f.Interruption)
		}
	}
	return found
}

// interruptionBy describes a timeout or a cancellation, and returns "" for any other error.
func interruptionBy(err error) string {
	switch {
	case isTimeout(err):
		return "the check timed out: " + err.Error()
	case errors.Is(err, context.Canceled):
		return "the check was canceled: " + err.Error()
	}
	return ""
}

func isTimeout(err error) bool {
	var timed interface{ Timeout() bool }
	isLocal := errors.Is(err, context.DeadlineExceeded) || errors.As(err, &timed) && timed.Timeout()
	return isLocal || apierrors.IsTimeout(err) || apierrors.IsServerTimeout(err)
}

// inconclusive is the finding for a check that did not reach its end.
func inconclusive(name, text string) Finding {
	return unchecked(name, warn("%s", text)).WithEffect("its result is unknown; the machine or the cluster may only be busy").WithFix("run \"dapr doctor\" again")
}

// unknown is the finding for a check that failed. A missing permission is no fault of the installation.
func unknown(err error) Finding {
	if tenant.Forbidden(err) {
		return info("not checked: %v", err).WithFix(askAdministrator)
	}
	return warn("the check failed: %v", err).WithFix("fix the cause, and run \"dapr doctor\" again")
}
