package release

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// ErrNotDeployed means that the namespace has no release of the project.
var ErrNotDeployed = errors.New("the project is not deployed there")

// revision is one that Helm has stored.
type revision struct {
	*helm.Release
	values projectchart.Values
}

// since returns Provenance.Since, also for a revision of the previous release.
func (r revision) since() int { return cmp.Or(r.values.Provenance.Since, r.Revision) }

// action returns the command that has made the revision, or "" for helm and for the rollback after a failure.
func (r revision) action() projectchart.Action {
	if r.values.Provenance.Revision != r.Revision {
		return ""
	}
	return r.values.Provenance.Action
}

// history returns the revisions, oldest first, or ErrNotDeployed.
func (r *Release) history(ctx context.Context) ([]revision, error) {
	if err := r.connect(); err != nil {
		return nil, err
	}
	stored, err := r.helm.History(ctx, r.Name)
	if err != nil && !errors.Is(err, helm.ErrNoRelease) {
		return nil, fmt.Errorf("read the revisions of the release: %w", err)
	}
	if len(stored) == 0 {
		return nil, ErrNotDeployed
	}
	if err := r.checkChart(stored[len(stored)-1]); err != nil {
		return nil, err
	}
	all := make([]revision, len(stored))
	for i, one := range stored {
		all[i].Release = one
		if all[i].values, err = projectchart.Read(one.Values); err != nil {
			return nil, fmt.Errorf("revision %d: %w", one.Revision, err)
		}
	}
	return all, nil
}

// Result is what has become of a revision.
type Result string

// The results of a revision.
const (
	// Healthy is for one whose apps have passed the checks of a deployment.
	Healthy Result = "healthy"
	// Failed is for one that Helm or those checks have rejected.
	Failed Result = "failed"
	// Unverified is for one whose command is still waiting or was interrupted, or that helm has made.
	Unverified Result = "unverified"
	// Stopped is for one without replicas.
	Stopped Result = "stopped"
)

func (l *lock) resultOf(r revision) Result {
	// The previous release has recorded only the last of its revisions that was ready, but has marked those that failed.
	isFromBefore := r.values.Provenance.Since == 0 && r.Status == helm.Superseded
	wasReady := r.Revision == l.readyRevision || slices.Contains(l.healthy, r.Revision) || isFromBefore
	switch {
	case r.Status == helm.Failed, r.Description == helm.Abandoned:
		return Failed
	case !wasReady:
		return Unverified
	case r.values.IsStopped():
		return Stopped
	}
	return Healthy
}

// makeRoom keeps changed secrets from pushing the earlier releases out of Helm's history, which drops its oldest revision
// when it is full. It drops the oldest change of a secret instead, which is only a copy of another revision.
func (l *lock) makeRoom(ctx context.Context) error {
	history, err := l.history(ctx)
	if err != nil || len(history) < helm.HistoryKept {
		return err
	}
	for _, r := range history[:len(history)-1] {
		hasOriginal := slices.ContainsFunc(history, func(other revision) bool {
			return other.Revision < r.Revision && other.since() == r.since() && l.resultOf(other) == Healthy
		})
		if r.action() == projectchart.ChangeSecret && hasOriginal && r.Revision != l.readyRevision {
			return l.helm.Forget(ctx, l.Name, r.Revision)
		}
	}
	return nil
}

// numberRevision gives the provenance the number of the revision that follows current, which may be nil.
func (d *Deployment) numberRevision(current *helm.Release) {
	provenance := &d.Facts.Provenance
	provenance.Revision = 1
	if current != nil {
		provenance.Revision = current.Revision + 1
	}
	if !d.isStored || d.Facts.Restore != nil {
		provenance.Since = provenance.Revision
	}
}

// describe returns what "helm history" and "dapr status" say about the next revision.
func (d *Deployment) describe() string {
	if promotion := d.Facts.Promotion; promotion != nil && !promotion.IsOfBackup {
		return "Promotion from " + promotion.From
	}
	return cmp.Or(d.description, "Deployment")
}

// keep waits for a revision whose objects need no change. Its provenance then follows the working tree, because a new
// commit, or a file that the environment replaces, is no reason for a new revision.
func (d *Deployment) keep(ctx context.Context, l *lock, current *helm.Release) error {
	if err := d.finish(ctx, l, current.Revision, nil); err != nil {
		return err
	}
	return d.amend(ctx, current)
}

func (d *Deployment) amend(ctx context.Context, current *helm.Release) error {
	stored, err := projectchart.Read(current.Values)
	if err != nil {
		return err
	}
	former := stored.Provenance
	next := d.plan.Values.Provenance
	next.Action = former.Action
	next.Revision = former.Revision
	next.Since = min(next.Since, revision{current, stored}.since())
	// A clean commit that has led to the same objects says more than a tree with changes.
	isClean := next.Commit != "" && !next.Dirty
	if !isClean && former.Commit != "" && reflect.DeepEqual(next.Files, former.Files) {
		next.Commit = former.Commit
		next.Dirty = former.Dirty
	}
	var tree map[string]any
	if err := projectchart.Convert(next, &tree); err != nil {
		return err
	}
	if reflect.DeepEqual(current.Values[projectchart.ProvenanceValue], tree) {
		return nil
	}
	values := current.Values.Clone()
	values[projectchart.ProvenanceValue] = tree
	return d.helm.Amend(ctx, helm.Request{Name: d.Name, Values: values, AppVersion: next.Version()})
}
