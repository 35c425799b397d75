package migration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// Findings are the result of the checks.
type Findings struct {
	// Fatal ones always stop a migration, and Problems do unless it is forced.
	Fatal, Problems, Warnings []string
}

func (f *Findings) fatal(format string, args ...any) {
	f.Fatal = append(f.Fatal, printable.Sprintf(format, args...))
}

func (f *Findings) problem(format string, args ...any) {
	f.Problems = append(f.Problems, printable.Sprintf(format, args...))
}

func (f *Findings) warn(format string, args ...any) {
	f.Warnings = append(f.Warnings, printable.Sprintf(format, args...))
}

// Plan is what a migration will do.
type Plan struct {
	Findings
	// From is Dapr's version.
	From string
	// Apps are in the order in which they move.
	Apps []App
	// Resources and Jobs count what is carried over. Jobs include reminders.
	Resources, Jobs int
	// Kept names the values that stay at Dapr's default, and Changed describes those that do not.
	Kept, Changed []string
	// JobsPause and ActorsPause estimate how long no job or reminder fires, and no actor is served.
	JobsPause, ActorsPause time.Duration

	daprsValues, values helm.Values
	resources           []*unstructured.Unstructured
	replacement         *installer.Replacement
}

// Check makes the plan of a migration that has not begun, and changes nothing. An error means that there is no plan.
func (m *Migration) Check(ctx context.Context) (*Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel()
	daprs, err := m.installer.Release(ctx, m.Namespace)
	if err != nil {
		return nil, err
	}
	if err := checkOwner(ctx, m.cluster.Dynamic, m.dapr.Operator, daprs != nil); err != nil {
		return nil, err
	}
	if daprs.Status != helm.Deployed {
		return nil, fmt.Errorf(`Dapr's Helm release has the status %q; complete its upgrade, or use "helm rollback dapr -n %s"`, daprs.Status, m.Namespace)
	}
	m.record = record{Version: recordVersion, Revision: daprs.Revision, Folder: m.Folder}
	if isSetTo(daprs.Values, true, "global", "rbac", "namespaced") {
		m.record.Scope = m.Namespace
	}
	if err := m.cluster.RequirePermissions(ctx, m.permissions()); err != nil {
		return nil, err
	}
	p := &Plan{From: daprs.Version, daprsValues: daprs.Values}
	if tag := daprs.Values.Text("global", "tag"); tag != "" {
		p.From = tag
	}
	if err := m.checkVersions(ctx, p, daprs.Version); err != nil {
		return nil, err
	}
	checkPlacement(p)
	if p.resources, err = m.readResources(ctx); err != nil {
		return nil, err
	}
	p.Resources = len(p.resources)
	resources := checkResources(p.resources, &p.Findings)
	if p.Apps, err = m.survey(ctx, resources, &p.Findings); err != nil {
		return nil, err
	}
	checkActorIDs(p.Apps, &p.Findings)
	checkSecrets(ctx, m.cluster.Clientset, resources, p.Apps, &p.Findings)
	members, err := m.checkJobs(ctx, p)
	if err != nil {
		return nil, err
	}
	if err := m.checkValues(ctx, p, members); err != nil {
		return nil, err
	}
	if err := m.checkWorkloads(ctx, p, resources); err != nil {
		return nil, err
	}
	return p, m.estimate(ctx, p)
}

// Try adds to the plan whether the pods of the control plane and of each app would start. Apps are paused or stopped by
// the time that their real pods find that out. The pods of the trial are gone afterwards.
func (m *Migration) Try(ctx context.Context, p *Plan) error {
	if p.replacement == nil {
		return nil // the plan says what is wrong with the values
	}
	done := m.report.Spin("Trying the new image for the control plane and each app")
	trial, err := m.installer.TryReplacement(ctx, p.replacement, m.report)
	if trial.ControlPlane != "" {
		p.Fatal = append(p.Fatal, trial.ControlPlane)
	}
	p.Problems = slices.Concat(p.Problems, trial.Failed, trial.Unproven)
	p.Warnings = append(p.Warnings, trial.Warnings...)
	if err == nil && (trial.ControlPlane != "" || len(trial.Failed) > 0) {
		done(errors.New("pods would not start"))
		return nil
	}
	done(err)
	return err
}

// permissions returns those that the steps need beside the chart's.
func (m *Migration) permissions() []kubernetes.Permission {
	var all []kubernetes.Permission
	add := func(namespace, group, resource string, verbs ...string) {
		for _, verb := range verbs {
			all = append(all, kubernetes.Permission{Verb: verb, Group: group, Resource: resource, Namespace: namespace})
		}
	}
	add("", "admissionregistration.k8s.io", "validatingadmissionpolicies", "create", "patch", "delete")
	add("", "admissionregistration.k8s.io", "validatingadmissionpolicybindings", "create", "patch", "delete")
	add(m.record.Scope, "", "pods", "list", "delete")
	add(m.record.Scope, "", "pods/portforward", "create")
	for _, plural := range append(controllers(), "deployments") {
		add(m.record.Scope, "apps", plural, "get", "list", "patch")
	}
	add(m.Namespace, "", "pods", "create", "get")
	add(m.Namespace, "", "persistentvolumeclaims", "list", "delete")
	return all
}

// checkPlacement refuses a Dapr whose scheduler serves placement. Its sidecars stay until their apps restart, and must
// meanwhile get their actors from our placement. The steps rely on their being connected to that service.
func checkPlacement(p *Plan) {
	if isSetTo(p.daprsValues, true, "global", "scheduler", "placement", "enabled") {
		p.fatal("Dapr's scheduler serves placement, and a migration needs sidecars that use the placement service; " +
			"first run \"helm upgrade\" for Dapr with --reuse-values --set global.scheduler.placement.enabled=false")
	}
}

// checkJobs returns the number of replicas of Dapr's scheduler.
func (m *Migration) checkJobs(ctx context.Context, p *Plan) (members int, err error) {
	claims, err := m.cluster.JobClaims(ctx, m.Namespace)
	if err != nil {
		return 0, err
	}
	for _, claim := range claims {
		p.fatal("the volume claim %s has the jobs of an earlier installation of this program, which would fire again; delete it", claim.Name)
	}
	set, err := m.daprsScheduler(ctx)
	if set == nil {
		return 0, err
	}
	if inMemory(p.daprsValues) {
		p.problem("Dapr's scheduler has its jobs in memory, so it cannot be cut off from the apps first: a job that they create in its last seconds is lost, and --undo would lose all")
	}
	export, err := m.readJobs(ctx, p.daprsValues)
	if err != nil {
		p.fatal("the jobs cannot be read: %v", err)
		return int(set.Status.Replicas), nil
	}
	jobs, withWorkflows, err := parseJobs(export)
	if err != nil {
		return 0, err
	}
	if n := len(jobs.Unreadable); n > 0 {
		p.problem("%s cannot be carried over, such as the %v", quantity.Count(n, "job"), jobs.Unreadable[0])
	}
	p.Jobs, p.Apps = len(jobs.Records), markWorkflows(p.Apps, withWorkflows)
	return int(set.Status.Replicas), nil
}

func (m *Migration) checkValues(ctx context.Context, p *Plan, members int) error {
	var system *unstructured.Unstructured
	for _, o := range p.resources {
		if o.GetKind() == "Configuration" && o.GetNamespace() == m.Namespace && o.GetName() == kubernetes.SystemConfiguration {
			system = o
		}
	}
	p.values = translate(p.daprsValues, system, members)
	if err := m.change(p.values); err != nil {
		return err
	}
	var err error
	if p.Kept, p.Changed, err = compareDefaults(p.daprsValues, p.values); err != nil {
		return err
	}
	p.replacement, err = m.installer.PlanReplacement(ctx, installer.InstallOptions{Namespace: m.Namespace, Values: p.values, Timeout: m.Timeout})
	if invalid := (*helm.ValuesError)(nil); errors.As(err, &invalid) {
		for _, problem := range invalid.Problems {
			p.fatal("value %s. Correct it with --set NAME=VALUE, or leave it out with --set NAME=null", problem)
		}
		return nil
	}
	if err != nil {
		return err
	}
	p.Warnings = append(p.Warnings, p.replacement.Warnings...)
	if p.Jobs > 0 && find(p.replacement, "StatefulSet", kubernetes.Scheduler) == nil {
		p.fatal("these values leave the scheduler out, but Dapr's has %s", quantity.Count(p.Jobs, "job"))
	}
	return nil
}

// The parts of a pause that no pod's start shows: the end of Dapr's pods, Helm, elections, and the import of one job.
const (
	swapTime   = 20 * time.Second
	importTime = 200 * time.Microsecond
)

// estimate takes the time that a pod of the control plane needs to start from Dapr's.
func (m *Migration) estimate(ctx context.Context, p *Plan) error {
	pods, err := m.podsOf(ctx, kubernetes.Scheduler)
	var grace time.Duration
	for _, app := range p.Apps {
		if app.Move == Stop {
			grace = max(grace, app.Grace)
		}
	}
	p.ActorsPause = swapTime + installer.FastestStart(pods)
	p.JobsPause = 2*p.ActorsPause + time.Duration(p.Jobs)*importTime + grace
	return err
}

// Pause estimates how long an app has no pod that is ready.
func (p *Plan) Pause(app App) time.Duration {
	start := min(app.Start, installer.LongestStart)
	switch {
	case app.Move == Stop:
		for _, other := range p.Apps { // it starts when the last of them has ended
			if other.Move == Stop {
				app.Grace = max(app.Grace, other.Grace)
			}
		}
		return app.Grace + start
	case app.Move == Roll && app.Gap:
		return app.Grace + start
	}
	return 0
}

// Blocked returns an error if the findings keep a migration from beginning.
func (m *Migration) Blocked(p *Plan) error {
	unknown := slices.DeleteFunc(slices.Clone(m.Skip), func(name string) bool {
		return slices.ContainsFunc(p.Apps, func(a App) bool { return a.String() == name })
	})
	switch {
	case len(p.Fatal) > 0:
		return fmt.Errorf("nothing was changed: %s must be solved first", quantity.Count(len(p.Fatal)+len(p.Problems), "problem"))
	case len(p.Problems) > 0 && !m.Force:
		return fmt.Errorf("nothing was changed: solve the %s above, or go on in spite of that with --force", quantity.Count(len(p.Problems), "problem"))
	case len(unknown) > 0:
		return fmt.Errorf("nothing was changed: --skip-app %s is none of the apps above; write it as NAMESPACE/ID", unknown[0])
	}
	return nil
}

// Begin saves the backup, for a plan that is not Blocked. Run continues from there.
func (m *Migration) Begin(ctx context.Context, p *Plan, now time.Time) error {
	m.record.Started, m.record.Apps = now, p.Apps
	done := m.report.Spin("Saving values, resources and certificates to " + m.record.Folder)
	err := m.limited(ctx, func(ctx context.Context) error { return m.save(ctx, p) })
	done(err)
	if err != nil {
		return fmt.Errorf("%w. Dapr runs as before", err)
	}
	return nil
}
