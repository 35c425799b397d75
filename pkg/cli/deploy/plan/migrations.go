package plan

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// MigrationsOf returns the Jobs of a revision's migrations, in the order in which they run. Each has the name of its app.
// values are those of the revision.
func MigrationsOf(revision *helm.Release, values projectchart.Values) (jobs []batchv1.Job, err error) {
	hooks, err := kubernetes.DecodeObjects([]byte(revision.Hooks))
	if err != nil {
		return nil, err
	}
	for _, hook := range hooks {
		if hook.GetKind() != "Job" || values.Apps[hook.GetName()].Migration == 0 {
			continue
		}
		var job batchv1.Job
		if err := projectchart.Convert(hook.Object, &job); err != nil {
			return nil, err
		}
		job.Annotations = nil // They are for Helm, and differ between an installation and an upgrade.
		jobs = append(jobs, job)
	}
	slices.SortFunc(jobs, func(a, b batchv1.Job) int {
		return cmp.Compare(values.Apps[a.Name].Migration, values.Apps[b.Name].Migration)
	})
	return jobs, nil
}

// Checksum identifies what the revision runs. A repeated deployment has the same one.
func (p *Plan) Checksum() string {
	text, _ := json.Marshal([]any{p.Manifest, p.Migrations}) // The Jobs were decoded from JSON.
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

// wasLeftOutMigration reports whether a migration has had a Deployment only because the value replicas had left it out. An
// export does not know its last values.
func (p *planner) wasLeftOutMigration(appID string) bool {
	mayHaveBeenStopped := p.Cluster == nil || p.Cluster.Replicas[appID] == 0
	return p.Values.Apps[appID].Migration > 0 && mayHaveBeenStopped
}
