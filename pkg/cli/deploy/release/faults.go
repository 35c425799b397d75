package release

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/podcheck"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// faultPatience is how long a ready app may take to connect its worker, and its sidecar to respond.
const faultPatience = time.Minute

var errUnverified = errors.New("the new revision runs, but its sidecars could not be asked whether it works")

func (d *Deployment) faults(ctx context.Context, objects []*unstructured.Unstructured) ([]podcheck.Fault, error) {
	return d.Checker.Faults(ctx, d.plan.Values.RunningApps(), objects)
}

// awaitFaults returns the faults of the ready pods, once none of the new ones can pass by itself.
func (d *Deployment) awaitFaults(ctx context.Context) ([]podcheck.Fault, error) {
	deadline := time.Now().Add(min(faultPatience, d.Timeout))
	for {
		faults, err := d.faults(ctx, d.plan.Objects)
		isOpen := err != nil && !d.AllowUnchecked || slices.ContainsFunc(faults, func(f podcheck.Fault) bool { return f.MayPass && d.isNew(f) })
		isCertain := slices.ContainsFunc(faults, func(f podcheck.Fault) bool { return !f.MayPass && d.isNew(f) })
		if !isOpen || isCertain || time.Now().After(deadline) {
			return faults, err
		}
		if !backoff.Sleep(ctx, failurePollInterval) {
			return nil, context.Cause(ctx)
		}
	}
}

func (d *Deployment) isNew(f podcheck.Fault) bool { return !slices.Contains(d.formerFaults, f) }

// verify asks the sidecars of the ready pods whether their apps work. A failure calls for a rollback. A doubt does not,
// but the deployment is no success either.
func (d *Deployment) verify(ctx context.Context) (failure, doubt error) {
	faults, err := d.awaitFaults(ctx)
	if ctx.Err() != nil {
		return context.Cause(ctx), nil
	}
	var texts []string
	for _, fault := range faults {
		texts = append(texts, printable.Line(fault.Text))
	}
	found := strings.Join(texts, "; ")
	const waiver = "If that is intended, add --allow-missing"
	switch {
	case len(faults) > 0 && d.AllowMissing:
		d.UI.Warning("As --allow-missing allows, %s", found)
	case slices.ContainsFunc(faults, d.isNew):
		return errors.New(found + ". " + waiver), nil
	case len(faults) > 0:
		return nil, fmt.Errorf("the new revision runs, but as before, %s. %s", found, waiver)
	}
	switch {
	case err == nil:
	case d.AllowUnchecked:
		d.UI.Warning("The new pods could not be checked: %v", err)
	default:
		return nil, fmt.Errorf("%w, so deploy again, or add --allow-unchecked: %w", errUnverified, err)
	}
	return nil, nil
}
