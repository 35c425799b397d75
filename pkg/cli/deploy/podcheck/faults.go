package podcheck

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// maxSampled limits the instances that Faults reads of each kind.
const maxSampled = 100

// Fault is a reason why an app does not work, although its pods are ready.
type Fault struct {
	// Text is the same for the same fault in other pods.
	Text string
	// MayPass says that an app which is still starting can have it.
	MayPass bool
}

// observation is what the sidecars of one app say.
type observation struct {
	appID    string
	replicas []replica
	// hasActorStore is false if the app can have no workflows.
	hasActorStore bool
	// refusesService says that the app does not listen on the address that its Service calls.
	refusesService bool
	// working has instances that need a worker, and stalled those that have stalled and are younger than the pods.
	working, stalled []workflowapi.Instance
}

type replica struct {
	sidecarapi.Metadata
	symptom.Report
}

// Faults asks the pods of the apps that are not ending. objects are those of their revision.
func (c Checker) Faults(ctx context.Context, appIDs []string, objects []*unstructured.Unstructured) (faults []Fault, err error) {
	finder := c.finder()
	all, err := finder.List(ctx, c.Namespace)
	if err != nil {
		return nil, err
	}
	for _, appID := range appIDs {
		own := slices.DeleteFunc(slices.Clone(all), func(s sidecars.Sidecar) bool { return s.AppID != appID || !s.Pod.Running() || s.Pod.Ending() })
		if len(own) == 0 {
			continue
		}
		o, err := c.observe(ctx, own)
		if err != nil {
			return faults, fmt.Errorf("ask the sidecars of %s: %w", appID, err)
		}
		o.refusesService = c.refusesService(ctx, own[0].Pod, objects)
		faults = append(faults, o.faults(requiredComponents(objects, appID))...)
	}
	return faults, nil
}

func (c Checker) observe(ctx context.Context, set sidecars.Set) (o observation, err error) {
	o.appID = set[0].AppID
	o.replicas, err = sidecars.AskAll(ctx, set, func(client sidecarapi.Client) (r replica, err error) {
		if r.Metadata, err = client.Metadata(ctx); err == nil {
			r.Report, err = client.Symptoms(ctx)
		}
		return r, err
	})
	if err != nil {
		return o, err
	}
	engine, err := workflows.Open(ctx, set, c.Namespace)
	if err != nil {
		return o, err
	}
	defer engine.Close()
	if o.hasWorker() {
		oldest := slices.MinFunc(set, func(a, b sidecars.Sidecar) int { return a.Pod.Created.Compare(b.Pod.Created) })
		o.stalled, err = sample(ctx, engine, oldest.Pod.Created, "STALLED")
	} else {
		o.working, err = sample(ctx, engine, time.Time{}, "PENDING", "RUNNING")
	}
	if sidecarapi.ErrorCode(err) == attention.CodeNoWorkflows {
		return o, nil
	}
	o.hasActorStore = true
	return o, err
}

func sample(ctx context.Context, engine *workflows.App, since time.Time, statuses ...string) ([]workflowapi.Instance, error) {
	found, _, err := engine.List(ctx, workflowapi.Query{Statuses: statuses, CreatedAfter: since, Limit: maxSampled})
	return found, err
}

func (o observation) hasWorker() bool {
	return slices.ContainsFunc(o.replicas, func(r replica) bool { return r.Workflows.ConnectedWorkers > 0 })
}

// faults takes the names of the components that each sidecar must have.
func (o observation) faults(components []string) (faults []Fault) {
	add := func(mayPass bool, format string, args ...any) {
		if fault := (Fault{Text: o.appID + " " + fmt.Sprintf(format, args...), MayPass: mayPass}); !slices.Contains(faults, fault) {
			faults = append(faults, fault)
		}
	}
	for _, r := range o.replicas {
		if r.AppIsDown {
			add(true, "fails its health check, or has closed its port")
		}
		for _, name := range components {
			if !slices.ContainsFunc(r.Components, func(c struct{ Name, Type string }) bool { return c.Name == name }) {
				add(true, "has not loaded the component %s", name)
			}
		}
		for _, missing := range r.Missing {
			if missing.Kind == symptom.Activity {
				add(false, "is asked for the activity %s, which its worker has not registered", missing.Name)
			} else if !slices.Contains(components, missing.Name) {
				add(false, "calls the component %s, which the project does not give it", missing.Name)
			}
		}
	}
	isDown := slices.ContainsFunc(o.replicas, func(r replica) bool { return r.AppIsDown })
	if o.refusesService && !isDown {
		add(false, "refuses the connections of its Service, so let it listen on 0.0.0.0, which is in APP_HOST")
	}
	if o.hasWorker() && !o.hasActorStore {
		add(false, `has a workflow worker, but no state store with "actorStateStore: true"`)
	}
	// The sidecar itself runs the workflows with a reserved name.
	if slices.ContainsFunc(o.working, func(i workflowapi.Instance) bool { return !strings.HasPrefix(i.Name, reservedactor.MCPPrefix) }) {
		add(true, "has unfinished workflows, but no worker")
	}
	for _, i := range o.stalled {
		if strings.Contains(i.Stall, replay.Mismatch{Cause: replay.WorkflowMissing, Workflow: i.Name}.String()) {
			add(false, "is asked for the workflow %s, which its worker has not registered", i.Name)
		}
	}
	return faults
}

// unlisted has the categories of components that a healthy sidecar may not list. Only a pipeline loads middleware.
var unlisted = []string{"middleware", "nameresolution", "workflow"}

// requiredComponents returns the names of the components without which an app's sidecar is not complete.
func requiredComponents(objects []*unstructured.Unstructured, appID string) (names []string) {
	for _, object := range objects {
		if object.GetKind() != resource.KindComponent || !inScope(object, appID) {
			continue
		}
		typ, _, _ := unstructured.NestedString(object.Object, "spec", "type")
		isOptional, _, _ := unstructured.NestedBool(object.Object, "spec", "ignoreErrors")
		category, _, _ := strings.Cut(typ, ".")
		if !isOptional && !slices.Contains(unlisted, category) {
			names = append(names, object.GetName())
		}
	}
	return names
}
