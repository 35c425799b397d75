package helm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/engine"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

// schedulerBeside renders the scheduler's StatefulSet and the notes for a cluster that has
// some objects, one on each line.
func schedulerBeside(t *testing.T, objects string, apis common.VersionSet, expressions ...string) (set, notes string) {
	t.Helper()
	files, err := renderBeside(t, objects, apis, expressions...)
	require.NoError(t, err)
	return files["dapr/charts/dapr_scheduler/templates/statefulset.yaml"], files["dapr/templates/NOTES.txt"]
}

func renderBeside(t *testing.T, objects string, apis common.VersionSet, expressions ...string) (map[string]string, error) {
	t.Helper()
	var existing cluster
	for line := range strings.Lines(objects) {
		object := &unstructured.Unstructured{}
		require.NoError(t, yaml.Unmarshal([]byte(line), &object.Object))
		object.SetAPIVersion("v1") // the fake cluster has no groups
		object.SetNamespace(target.Namespace)
		existing = append(existing, object)
	}
	parsed, err := loadChart(t).parse()
	require.NoError(t, err)
	capabilities := &common.Capabilities{APIVersions: apis, KubeVersion: common.KubeVersion{Version: recentKubernetes}}
	all, err := util.ToRenderValues(parsed, values(t, expressions...), common.ReleaseOptions{Name: "dapr", Namespace: target.Namespace}, capabilities)
	require.NoError(t, err)
	return engine.RenderWithClientProvider(parsed, all, existing)
}

func TestHelmAloneLeavesNoJobsBehind(t *testing.T) {
	const (
		database = "dapr_scheduler.postgresql.secretName=db"
		claim    = "{kind: PersistentVolumeClaim, metadata: {name: jobs-dapr-scheduler-server-0}, spec: {volumeName: pv}}\n"
		inEtcd   = claim + "{kind: ConfigMap, metadata: {name: dapr-scheduler-data}, data: {created: then}}"
		moved    = claim + "{kind: ConfigMap, metadata: {name: dapr-scheduler-data}, data: {created: then, store: postgresql}}"
	)
	_, err := renderBeside(t, inEtcd, nil, database)
	require.ErrorContains(t, err, "selects postgresql, but the scheduler's jobs are in etcd")
	_, err = renderBeside(t, moved, nil)
	require.ErrorContains(t, err, "first roll out dapr_scheduler.moveJobsTo=etcd")

	set, _ := schedulerBeside(t, inEtcd, nil, database, "dapr_scheduler.moveJobsTo=postgresql", "global.ha.enabled=true")
	require.Contains(t, set, "\n  replicas: 3\n")
	set, notes := schedulerBeside(t, moved, nil, database, "global.ha.enabled=true")
	require.Contains(t, set, "\n  replicas: 2\n")
	require.NotContains(t, notes, "WARNING")
	_, notes = schedulerBeside(t, claim, nil, database)
	require.Contains(t, notes, "WARNING: The scheduler uses PostgreSQL, and ignores the volume claim")
}

func TestThreeSchedulersThatCannotLeaveStayThree(t *testing.T) {
	const claim = `{kind: PersistentVolumeClaim, metadata: {name: jobs-dapr-scheduler-server-1}, spec: {volumeName: pv}}`
	set, notes := schedulerBeside(t, claim, nil)
	require.Contains(t, set, "\n  replicas: 3\n")
	require.Contains(t, set, ",dapr-scheduler-server-2=https://")
	require.Contains(t, notes, "WARNING: The scheduler keeps its three pods")

	_, notes = schedulerBeside(t, claim, nil, "global.ha.enabled=true")
	require.NotContains(t, notes, "WARNING")

	_, notes = schedulerBeside(t, claim, nil, "dapr_scheduler.postgresql.secretName=db", "dapr_scheduler.moveJobsTo=etcd")
	require.NotContains(t, notes, "WARNING", "the revision that ends the move removes the pods")

	set, _ = schedulerBeside(t, strings.Replace(claim, "volumeName: pv", "", 1), nil)
	require.Contains(t, set, "\n  replicas: 1\n", "a pod without a volume has never joined")

	const running = "\n{kind: StatefulSet, metadata: {name: dapr-scheduler-server}, spec: {template: {metadata: {annotations: {%s}}}}}"
	const leaves = `dapr.io/leaves-etcd: "true"`
	require.Contains(t, set, leaves)
	set, notes = schedulerBeside(t, claim+fmt.Sprintf(running, leaves), nil)
	require.Contains(t, set, "\n  replicas: 1\n")
	require.NotContains(t, notes, "WARNING")
	set, _ = schedulerBeside(t, claim+fmt.Sprintf(running, ""), nil)
	require.Contains(t, set, "\n  replicas: 3\n", "the pods are those of an older release")
}

func TestSchedulerKeepsTheSizeOfItsVolumes(t *testing.T) {
	const live = `{kind: StatefulSet, metadata: {name: dapr-scheduler-server}, spec: {volumeClaimTemplates: [{spec: {resources: {requests: {storage: 2Gi}}}}]}}`
	set, _ := schedulerBeside(t, live, nil, "dapr_scheduler.cluster.storageSize=32Gi")
	require.Contains(t, set, "storage: 2Gi\n")
}

func TestSwitchingTheSchedulerOffWarns(t *testing.T) {
	_, notes := schedulerBeside(t, `{kind: StatefulSet, metadata: {name: dapr-scheduler-server}}`, nil, "global.scheduler.enabled=false")
	require.Contains(t, notes, "WARNING: The scheduler is switched off: jobs, reminders and workflows stop")
	_, notes = schedulerBeside(t, `{kind: Secret, metadata: {name: other}}`, nil, "global.scheduler.enabled=false")
	require.NotContains(t, notes, "WARNING")
}

func TestOpenShiftChoosesTheSchedulersGroup(t *testing.T) {
	const other = `{kind: Secret, metadata: {name: other}}`
	openShift := common.VersionSet{"security.openshift.io/v1"}
	set, _ := schedulerBeside(t, other, openShift)
	require.NotContains(t, set, "fsGroup")
	set, _ = schedulerBeside(t, other, openShift, "dapr_scheduler.securityContext.fsGroup=1000680000")
	require.Contains(t, set, "fsGroup: 1000680000\n")
}

// A values file gives floats, and installations have names that the scheduler does not know.
func TestSchedulerValuesFromAFile(t *testing.T) {
	var v Values
	require.NoError(t, yaml.Unmarshal([]byte(`dapr_scheduler: {etcdSpaceQuota: 8589934592, etcdCompactionRetention: 2000000, ha: true, cluster: {inMemory: true}}`), &v))
	r, err := loadChart(t).Template(t.Context(), target, v)
	require.NoError(t, err)
	require.Contains(t, r.Manifest, "--etcd-space-quota=8589934592\n")
	require.Contains(t, r.Manifest, "--etcd-compaction-retention=2000000\n")
	require.Equal(t, []string{
		"dapr_scheduler.cluster.inMemory has no effect: there is no such value",
		"dapr_scheduler.ha has no effect: there is no such value",
	}, r.Warnings())
}

func TestTheOnlyCopyOfTheJobsHasABackup(t *testing.T) {
	const database = "dapr_scheduler.postgresql.secretName=db"
	c := loadChart(t)
	for changes, want := range map[string]bool{
		"":                                    true,
		"global.ha.enabled=true":              true,
		"schedulerBackup.enabled=false":       false,
		"global.scheduler.enabled=false":      false,
		"global.scheduler.awaitsStorage=true": false,
		"global.mtls.enabled=false":           false,
		database:                              false,
		database + " schedulerBackup.enabled=true":                                      true,
		database + " dapr_scheduler.moveJobsTo=etcd":                                    true,
		database + " dapr_scheduler.moveJobsTo=postgresql":                              false,
		"dapr_scheduler.cluster.inMemoryStorage=true":                                   false,
		"dapr_scheduler.etcdEmbed=false dapr_scheduler.etcdClientEndpoints={etcd:2379}": false,
	} {
		require.Equal(t, want, strings.Contains(render(t, c, strings.Fields(changes)...), "command: [/scheduler, backup]"), changes)
	}
	_, notes := schedulerBeside(t, "", nil, "global.mtls.enabled=false")
	require.Contains(t, notes, "its backup needs mutual TLS")
}

// Kubernetes rejects any change of a claim's class.
func TestTheClassOfTheBackup(t *testing.T) {
	const (
		fast     = "dapr_scheduler.cluster.storageClassName=fast"
		existing = "{kind: PersistentVolumeClaim, metadata: {name: dapr-scheduler-backup, annotations: {%s}}, spec: {storageClassName: old}}"
	)
	for _, tt := range []struct{ objects, changes, want string }{
		{"", "", ""},
		{"", fast, `"fast"`},
		{"", fast + " schedulerBackup.storageClassName=cheap", `"cheap"`},
		{"", fast + " schedulerBackup.enabled=true", ""},
		{fmt.Sprintf(existing, ""), fast, ""},
		{fmt.Sprintf(existing, "dapr.io/inherited-storage-class: old"), fast, `"old"`},
		{fmt.Sprintf(existing, "dapr.io/inherited-storage-class: old"), "schedulerBackup.enabled=true", `"old"`},
	} {
		files, err := renderBeside(t, tt.objects, nil, strings.Fields(tt.changes)...)
		require.NoError(t, err)
		_, rest, _ := strings.Cut(files["dapr/templates/backup.yaml"], "storageClassName: ")
		class, _, _ := strings.Cut(rest, "\n")
		require.Equal(t, tt.want, class, tt)
	}
}
