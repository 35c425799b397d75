package installer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/Masterminds/semver/v3"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// UpgradeOptions are the settings of an upgrade.
type UpgradeOptions struct {
	// Namespace is the control plane's namespace. When it is empty, all namespaces are
	// searched.
	Namespace string
	// Change edits the values of the existing installation. It may be nil.
	Change func(helm.Values) error
	// Unset names values of the existing installation, such as "global.logAsJson", that are removed before Change runs.
	Unset []string
	// Timeout bounds the upgrade, and separately the rollback.
	Timeout time.Duration
}

// UpgradePlan is what an upgrade changes.
type UpgradePlan struct {
	Namespace string
	// From and To are versions.
	From, To string
	// Downgrade means that To is older than From. The CustomResourceDefinitions then
	// stay, because older ones may lack fields of stored objects.
	Downgrade bool
	CRDs      []kubernetes.CRDChange
	Images    []ImageChange
	Objects   []ObjectChange
	// Recreated are the StatefulSets that are deleted and created again, because an
	// immutable field changes. Their pods keep running meanwhile.
	Recreated []string
	// Warnings are the chart's warnings about the values, and say if the scheduler is left
	// out for lack of a volume.
	Warnings []string
	// Pauses are sentences that say which work of the apps pauses, for how long, and why.
	Pauses []string

	// unfinished means that an upgrade after the revision previous failed or was interrupted. It may have changed some
	// objects.
	unfinished bool
	// unsets means that values are removed from the stored release, even if no object changes.
	unsets bool

	runner   helm.Runner
	request  helm.Request
	previous *helm.Release
	crds     []*unstructured.Unstructured
	timeout  time.Duration
	volumes  volumes
	images   imagePlan
	// grown is the request for a second step, which adds members to the scheduler, or nil.
	grown *helm.Request
	// sidecar is the image for the sidecars of new pods.
	sidecar string
	// manifest is the manifest of the next revision.
	manifest string
	// jobs says where the scheduler's jobs are. store is nil unless its kind of store changes.
	jobs  JobStoreRecord
	store *storeChange
}

// Empty reports whether there is nothing to upgrade.
func (p *UpgradePlan) Empty() bool {
	return !p.unfinished && !p.unsets && p.store == nil && len(p.Objects) == 0 && !slices.ContainsFunc(p.CRDs, func(c kubernetes.CRDChange) bool { return c.Action != kubernetes.Keep })
}

// PlanUpgrade finds out what an upgrade changes, and runs the preflight checks, which do not change the cluster.
func (c *ControlPlane) PlanUpgrade(ctx context.Context, o UpgradeOptions) (*UpgradePlan, error) {
	p, err := c.planUpgrade(ctx, o)
	if err != nil {
		return p, err
	}
	return p, c.planMove(ctx, p, o)
}

func (c *ControlPlane) planUpgrade(ctx context.Context, o UpgradeOptions) (*UpgradePlan, error) {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	if _, err := c.Cluster.ServerVersion(ctx); err != nil {
		return nil, err
	}
	newest, err := c.findRelease(ctx, o.Namespace)
	if err != nil { // Dapr may have been installed without Helm
		return nil, cmp.Or(c.refuseDapr(ctx, o.Namespace, false), err)
	}
	if err := c.refuseDapr(ctx, newest.Namespace, false); err != nil {
		return nil, err
	}
	p := &UpgradePlan{Namespace: newest.Namespace, timeout: o.Timeout, unsets: len(o.Unset) > 0}
	if p.runner, err = c.Helm(p.Namespace); err != nil {
		return nil, err
	}
	if err := c.abandonStale(ctx, newest, p); err != nil {
		return nil, err
	}
	if p.previous, err = lastDeployed(ctx, p.runner); err != nil {
		return nil, err
	}
	p.unfinished = newest.Revision != p.previous.Revision
	if p.request, err = c.request(ctx, p, o); err != nil {
		return nil, err
	}
	if err := c.planStore(ctx, p, newest); err != nil {
		return nil, err
	}
	next, err := c.planRevision(ctx, p)
	if err != nil {
		return nil, err
	}
	if next, err = c.planImages(ctx, p, next); err != nil {
		return nil, err
	}
	if err := p.compare(p.previous, next); err != nil {
		return nil, err
	}
	if err := p.planGrowth(next); err != nil {
		return nil, err
	}
	if err := c.findMissing(ctx, p, next); err != nil {
		return nil, err
	}
	if err := c.planPauses(ctx, p, newest, next); err != nil {
		return nil, err
	}
	p.Warnings = slices.Concat(next.Warnings(), p.volumes.warnings(), p.images.warnings)
	p.From, p.To, p.manifest = p.previous.Version, c.Version, next.Manifest
	p.Downgrade = older(p.To, p.From)
	if p.Downgrade {
		return p, c.checkPermissions(ctx, p, next)
	}
	if err := c.checkPermissions(ctx, p, next); err != nil {
		return nil, err
	}
	definitions, err := c.definitions()
	if err != nil {
		return nil, err
	}
	p.crds = inNamespace(definitions, p.Namespace)
	if p.CRDs, err = c.Cluster.PlanCRDs(ctx, p.crds); err != nil || !p.Empty() {
		return p, err
	}
	return p, c.checkPrograms(ctx, p.Namespace)
}

// findMissing adds objects to the plan that somebody has deleted. Helm creates them again,
// even if the upgrade does not change them.
func (c *ControlPlane) findMissing(ctx context.Context, p *UpgradePlan, next *helm.Release) error {
	objects, err := kubernetes.DecodeObjects([]byte(next.Manifest))
	if err != nil {
		return fmt.Errorf("manifest of revision %d: %w", next.Revision, err)
	}
	missing, err := c.Cluster.Missing(ctx, objects)
	if err != nil {
		return err
	}
	for _, o := range missing {
		change := ObjectChange{Action: kubernetes.Create, Kind: o.GetKind(), Name: o.GetName()}
		if at := slices.IndexFunc(p.Objects, func(c ObjectChange) bool { return c.Kind == change.Kind && c.Name == change.Name }); at >= 0 {
			p.Objects[at] = change
		} else {
			p.Objects = append(p.Objects, change)
		}
	}
	return nil
}

// findRelease returns the newest revision of the release to upgrade.
func (c *ControlPlane) findRelease(ctx context.Context, namespace string) (*helm.Release, error) {
	found, err := c.installed(ctx, namespace)
	if err != nil {
		return nil, err
	}
	all := namespacesOf(found)
	if namespace != "" {
		found = slices.DeleteFunc(found, func(r *helm.Release) bool { return r.Namespace != namespace })
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return nil, installation.Ambiguous(namespacesOf(found), "--namespace")
	case len(all) > 0:
		return nil, fmt.Errorf("there is no control plane in the namespace %s, but in %s; name that with --namespace, or name none", namespace, strings.Join(all, " and "))
	case namespace != "":
		return nil, fmt.Errorf("there is no control plane in the namespace %s; install one with \"dapr init -k -n %s\"", namespace, namespace)
	default:
		return nil, errors.New(`there is no control plane in the cluster; install one with "dapr init -k"`)
	}
}

// abandonStale marks an interrupted operation as failed, because it would block this
// one. It returns an error when the operation may still be running.
func (c *ControlPlane) abandonStale(ctx context.Context, newest *helm.Release, p *UpgradePlan) error {
	if newest.Status != helm.Pending {
		return nil
	}
	if c.Now().Sub(newest.Updated) < p.timeout {
		return fmt.Errorf("another upgrade started at %s; wait until it ends, or, if it was interrupted, try again after %s",
			newest.Updated.Format(time.TimeOnly), newest.Updated.Add(p.timeout).Format(time.TimeOnly))
	}
	return p.runner.Abandon(ctx, release)
}

// lastDeployed returns the revision that runs in the cluster, which is the target of a
// rollback.
func lastDeployed(ctx context.Context, runner helm.Runner) (*helm.Release, error) {
	history, err := runner.History(ctx, release)
	if err != nil {
		return nil, fmt.Errorf("read the history of the release: %w", err)
	}
	for _, r := range slices.Backward(history) {
		if r.Status == helm.Deployed {
			return r, nil
		}
	}
	last := history[len(history)-1]
	return nil, fmt.Errorf("the installation in the namespace %s was never completed; run \"dapr uninstall -k -n %s\" and \"dapr init -k\"", last.Namespace, last.Namespace)
}

func (c *ControlPlane) request(ctx context.Context, p *UpgradePlan, o UpgradeOptions) (helm.Request, error) {
	chart, err := c.chart()
	if err != nil {
		return helm.Request{}, err
	}
	v, err := p.chosenValues(ctx)
	if err != nil {
		return helm.Request{}, err
	}
	for _, name := range o.Unset {
		if err := unset(v, name); err != nil {
			return helm.Request{}, err
		}
	}
	v.Put(c.tag(), "global", "tag")
	// The certificates may have been renewed since the installation. The chart reads
	// the current ones from the cluster.
	for _, part := range []string{"root", "issuer"} {
		v.Remove("dapr_sentry", "tls", part)
	}
	v.Remove(awaitsStorage...) // the cluster may have storage by now
	endMove(v)
	if o.Change != nil {
		if err := o.Change(v); err != nil {
			return helm.Request{}, err
		}
	}
	if v.Text(moveJobsTo...) != "" {
		return helm.Request{}, errors.New("dapr_scheduler.moveJobsTo is only for Helm: this command moves the jobs when you change dapr_scheduler.postgresql.secretName")
	}
	return helm.Request{Name: release, Chart: chart, Values: v, Timeout: o.Timeout}, nil
}

// unset removes a value, and the maps that are empty without it. Setting it to null is not enough: a null stays in the
// stored release, where the chart of an older version rejects its name.
func unset(v helm.Values, name string) error {
	path := strings.Split(name, ".")
	if _, found := v.Lookup(path...); !found {
		return fmt.Errorf(`cannot unset %q: the installation has no such value; "helm get values %s" lists its values`, name, release)
	}
	for ; len(path) > 0; path = path[:len(path)-1] {
		v.Remove(path...)
		parent, _ := v.Lookup(path[:len(path)-1]...)
		if siblings, _ := parent.(map[string]any); len(siblings) > 0 {
			break
		}
	}
	return nil
}

func (c *ControlPlane) checkPermissions(ctx context.Context, p *UpgradePlan, next *helm.Release) error {
	var objects []*unstructured.Unstructured
	for _, r := range []*helm.Release{p.previous, next} {
		more, err := kubernetes.DecodeObjects([]byte(r.Manifest))
		if err != nil {
			return fmt.Errorf("manifest of revision %d: %w", r.Revision, err)
		}
		objects = append(objects, more...)
	}
	permissions := permissionsFor(objects, "create", "delete", "get", "patch")
	permissions = append(permissions, basePermissions(p.Namespace)...)
	if len(p.Recreated) > 0 || p.store != nil {
		permissions = append(permissions, kubernetes.Permission{Verb: "delete", Resource: "pods", Namespace: p.Namespace})
	}
	if err := c.Cluster.RequirePermissions(ctx, append(permissions, waitPermissions(p.Namespace)...)); err != nil || p.Empty() {
		return err
	}
	return c.checkWrites(ctx, p.Namespace)
}

// older reports whether version a is before b. Development builds have no order.
func older(a, b string) bool {
	va, err := semver.NewVersion(a)
	if err != nil {
		return false
	}
	vb, err := semver.NewVersion(b)
	return err == nil && va.LessThan(vb)
}

// Upgrade makes the planned changes. If the new control plane does not become ready,
// Upgrade rolls back and returns the error. New members of the scheduler come last, and
// are not rolled back. Neither is a move of its jobs to another store.
func (c *ControlPlane) Upgrade(ctx context.Context, p *UpgradePlan, report Reporter) error {
	if p.store != nil {
		return c.changeStore(ctx, p, report)
	}
	var started bool
	if err := c.upgrade(ctx, p, report, &started); err != nil {
		return c.rollBack(ctx, p, p.volumes.explain(ctx, err), started, report)
	}
	if err := c.grow(ctx, p, report); err != nil {
		return err
	}
	return c.reportOldSidecars(ctx, p, report)
}

// upgrade sets started when it begins to change more than CustomResourceDefinitions.
func (c *ControlPlane) upgrade(ctx context.Context, p *UpgradePlan, report Reporter, started *bool) error {
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	if err := c.applyDefinitions(ctx, p, report); err != nil {
		return err
	}
	step := fmt.Sprintf("Upgrading from version %s to %s", p.From, p.To)
	if p.From == p.To {
		step = "Updating version " + p.To
	}
	done := report.Spin(step)
	*started = true
	err := c.recreating(ctx, p, func() error {
		// Helm continues in the background when its context ends, which would race with
		// the rollback.
		if _, err := p.runner.Upgrade(context.WithoutCancel(ctx), p.request); err != nil {
			return err
		}
		return ctx.Err()
	})
	done(err)
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return c.waitReady(ctx, p.Namespace, p.images, report)
}

func (c *ControlPlane) applyDefinitions(ctx context.Context, p *UpgradePlan, report Reporter) error {
	if p.Downgrade {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	done := report.Spin("Applying " + quantity.Count(len(p.crds), "CustomResourceDefinition"))
	err := c.Cluster.ApplyCRDs(ctx, p.crds)
	done(err)
	return err
}

// recreating runs change, which lets Helm change the release. Before that it deletes
// the StatefulSets to be recreated without their pods, and afterwards it replaces the
// pods.
func (c *ControlPlane) recreating(ctx context.Context, p *UpgradePlan, change func() error) error {
	var replace []func(context.Context) error
	for _, name := range p.Recreated {
		r, err := c.Cluster.Orphan(ctx, p.Namespace, name)
		if err != nil {
			return err
		}
		replace = append(replace, r)
	}
	if err := change(); err != nil {
		return err
	}
	for _, r := range replace {
		if err := r(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (c *ControlPlane) rollBack(ctx context.Context, p *UpgradePlan, failure error, started bool, report Reporter) error {
	if !started || errors.Is(failure, helm.ErrBusy) {
		return failure // at most CustomResourceDefinitions were changed
	}
	newest, err := p.runner.Status(context.WithoutCancel(ctx), release)
	if err == nil && newest.Revision == p.previous.Revision && len(p.Recreated) == 0 {
		return failure // neither Helm nor recreating changed anything
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.timeout)
	defer cancel()
	done := report.Spin(fmt.Sprintf("Rolling back to version %s", p.From))
	err = c.restore(ctx, p)
	done(err)
	if err == nil {
		err = c.Cluster.WaitReady(ctx, p.Namespace, selector, progress(report))
	}
	if err != nil {
		return fmt.Errorf("%w\nThe rollback to version %s also failed: %w", failure, p.From, err)
	}
	if err := p.volumes.deleteNew(ctx, true); err != nil {
		report.Warning("A claim without a volume remains, and the next upgrade would use it: %v", err)
	}
	report.Info("Rolled back to version %s", p.From)
	return failure
}

// restore rolls back to the previous revision, but keeps the current certificate
// authority.
func (c *ControlPlane) restore(ctx context.Context, p *UpgradePlan) error {
	keep, err := c.Cluster.KeepTrust(ctx, p.Namespace)
	if err != nil {
		return err
	}
	return c.recreating(ctx, p, func() error {
		if err := p.runner.Rollback(ctx, release, p.previous.Revision, p.timeout); err != nil {
			return err
		}
		return keep(ctx)
	})
}

// reportOldSidecars reports how many pods still run an old sidecar.
func (c *ControlPlane) reportOldSidecars(ctx context.Context, p *UpgradePlan, report Reporter) error {
	images, err := c.Cluster.SidecarImages(ctx)
	if err != nil {
		return nil //nolint:nilerr // the user may not list the apps' pods
	}
	for _, image := range slices.Sorted(maps.Keys(images)) {
		if p.sidecar != "" && image != p.sidecar {
			report.Info("%s still run the old sidecar %s. Restart them to get the new one, for example with \"kubectl rollout restart deployment NAME\"",
				quantity.Count(images[image], "pod"), image)
		}
	}
	return nil
}
