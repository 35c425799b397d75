package migration

import (
	"bytes"
	"context"
	"encoding/gob"
	"flag"
	"maps"
	"os"
	"path"
	"path/filepath"
	"testing"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

var releasedCommit = flag.String("record", "", "write testdata for this released commit first; its code must be checked out")

// A directory in testdata has what a released commit has left of a migration that was killed after the step "export".
const (
	releasedNamespace = "dapr-system"
	releasedConfigMap = "configmap.yaml"
	releasedBackup    = "backup"
)

// The cluster of these migrations.
var (
	releasedStart    = time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)
	releasedTrust    = map[string][]byte{"ca.crt": []byte("root"), "issuer.crt": []byte("issuer"), "issuer.key": []byte("key")}
	releasedResource = component("state.redis", "{name: redisHost, value: 'redis:6379'}")
	releasedApps     = []App{
		{Namespace: "shop", ID: "cart", Move: Stop, Why: "it runs workflows", Actors: true, Workflows: true, Ready: true},
		{Namespace: "shop", ID: "web", Move: Roll, Ready: true},
		{Namespace: "shop", ID: "batch", Move: Leave, Why: "it is paused", Unsure: true},
	}
	releasedJobs = []schedulerapi.Record{
		{
			Key:   schedulerapi.Key{Namespace: "shop", ActorType: "Cart", ActorID: "ann", Name: "expire"},
			Job:   &schedulerv1.Job{DueTime: new("2100-01-01T00:00:00Z")},
			Begin: time.Date(2100, time.January, 1, 0, 0, 0, 0, time.UTC),
		},
		{
			Key:   schedulerapi.Key{Namespace: "shop", AppID: "web", Name: "report"},
			Job:   &schedulerv1.Job{Schedule: new("@daily"), Repeats: new(uint32(9)), Data: &anypb.Any{Value: []byte(`"ü €"`)}},
			Begin: releasedStart.AddDate(0, 0, -3), Count: 3, LastTrigger: releasedStart.Add(-12 * time.Hour),
		},
	}
)

// TestReleasedBackupContinues reads what a later run needs to continue or undo the migration of a released commit.
func TestReleasedBackupContinues(t *testing.T) {
	if *releasedCommit != "" {
		writeReleased(t, path.Join("testdata", *releasedCommit))
	}
	files, err := filepath.Glob(filepath.Join("testdata", "*", releasedConfigMap))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		t.Run(filepath.Base(filepath.Dir(file)), func(t *testing.T) {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			var stored corev1.ConfigMap
			require.NoError(t, yaml.Unmarshal(text, &stored))
			stored.ResourceVersion = "1" // the fake cluster sets none

			cluster := fake.NewClientset(&stored, trustSecret(nil)) // Helm has removed the certificates
			m := &Migration{Options: Options{Namespace: releasedNamespace}, cluster: &kubernetes.Client{Clientset: cluster}}
			require.NoError(t, m.readRecord(t.Context()))

			assert.Equal(t, "remove", steps()[after(m.record.Done)].name)
			assert.True(t, m.Undoable())
			assert.Equal(t, releasedStart, m.record.Started)
			assert.Equal(t, 4, m.record.Revision)
			assert.Equal(t, "shop", m.record.Scope)
			assert.Equal(t, releasedApps, m.record.Apps)
			checkReleasedValues(t, m)
			checkReleasedJobs(t, m)

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			require.NoError(t, m.restoreTrust(ctx))
			secret, err := cluster.CoreV1().Secrets(releasedNamespace).Get(ctx, "dapr-trust-bundle", metav1.GetOptions{})
			require.NoError(t, err)
			assert.Equal(t, releasedTrust, secret.Data)

			require.NoError(t, m.takeOver(ctx))
			rewritten, err := cluster.CoreV1().ConfigMaps(releasedNamespace).Get(ctx, stored.Name, metav1.GetOptions{})
			require.NoError(t, err)
			assert.Subset(t, rewritten.Labels, stored.Labels, "commands recognize the record by its labels")

			resources, err := os.ReadFile(m.path(resourcesFile))
			require.NoError(t, err)
			assert.Equal(t, objects(t, releasedResource), objects(t, string(resources)))
		})
	}
}

func checkReleasedValues(t *testing.T, m *Migration) {
	t.Helper()
	daprs, err := m.readValues(daprsValuesFile)
	require.NoError(t, err)
	assert.Equal(t, "1.18.1", daprs.Text("global", "tag"))
	assert.True(t, ownEtcd(daprs))

	values, err := m.readValues(valuesFile)
	require.NoError(t, err)
	assert.True(t, isSetTo(values, true, "global", "ha", "enabled"))
	assert.Equal(t, "1h", values.Text("global", "mtls", "workloadCertTTL"))
	chart, err := helm.Load(embed.Chart(), "edge")
	require.NoError(t, err)
	_, err = chart.Template(t.Context(), helm.Target{Release: release, Namespace: releasedNamespace}, values)
	require.NoError(t, err, "today's chart takes the saved values")
}

func checkReleasedJobs(t *testing.T, m *Migration) {
	t.Helper()
	export, err := os.ReadFile(m.path(jobsFile))
	require.NoError(t, err)
	assert.Equal(t, m.record.Jobs, digest(export))
	jobs, _, err := parseJobs(export)
	require.NoError(t, err)
	assert.Empty(t, jobs.Unreadable)
	require.Len(t, jobs.Records, len(releasedJobs))
	for i, want := range releasedJobs {
		got := jobs.Records[i]
		assert.True(t, proto.Equal(want.Job, got.Job), "want %v, got %v", want.Job, got.Job)
		got.Job = want.Job
		assert.Equal(t, want, got)
	}
}

func trustSecret(data map[string][]byte) *corev1.Secret {
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: releasedNamespace, Name: "dapr-trust-bundle"}, Data: data}
}

// writeReleased runs the steps of a migration that write the backup and the record, against a fake cluster and etcd.
func writeReleased(t *testing.T, dir string) {
	t.Helper()
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.MkdirAll(dir, 0o755))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	var export bytes.Buffer
	_, err := schedules.Of(releasedScheduler{}).ExportForDapr(ctx, &export)
	require.NoError(t, err)
	var stored struct{ Jobs, Counters map[string][]byte }
	require.NoError(t, gob.NewDecoder(&export).Decode(&stored))
	maps.Copy(stored.Jobs, stored.Counters)
	conn, err := serveEtcd(t, stored.Jobs).dial(ctx)
	require.NoError(t, err)
	defer conn.Close()

	scheduler := &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Namespace: releasedNamespace, Name: kubernetes.Scheduler}}
	scheduler.Spec.Template.Spec.Containers = []corev1.Container{{Name: kubernetes.Scheduler, Args: []string{fence}}}
	cluster := fake.NewClientset(scheduler, trustSecret(releasedTrust))
	m := &Migration{
		Options: Options{Namespace: releasedNamespace, Etcd: conn.RemoteAddr().String(), Timeout: time.Minute},
		cluster: &kubernetes.Client{Clientset: cluster}, report: silentReporter{},
		record: record{Version: recordVersion, Started: releasedStart, Revision: 4, Scope: "shop", Folder: path.Join(dir, releasedBackup), Apps: releasedApps},
	}
	daprs := helm.Values{}
	require.NoError(t, daprs.Set("global.tag=1.18.1,global.ha.enabled=true,dapr_scheduler.etcdEmbed=false,dapr_scheduler.etcdClientEndpoints={etcd:2379},"+
		"dapr_scheduler.etcdClientUsername=dapr,dapr_scheduler.etcdClientPassword=right"))
	system := objects(t, ofDapr("Configuration", "spec: {mtls: {enabled: true, workloadCertTTL: 1h}}"))[0]
	require.NoError(t, m.save(ctx, &Plan{daprsValues: daprs, values: translate(daprs, system, 3), resources: objects(t, releasedResource)}))
	require.NoError(t, m.exportJobs(ctx))
	m.record.Done = "export"
	require.NoError(t, m.takeOver(ctx))

	configMap, err := cluster.CoreV1().ConfigMaps(releasedNamespace).Get(ctx, "dapr-migration", metav1.GetOptions{})
	require.NoError(t, err)
	configMap.ManagedFields = nil
	text, err := yaml.Marshal(configMap)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, releasedConfigMap), text, 0o644))
}

type releasedScheduler struct{ schedulerapi.Admin }

func (releasedScheduler) List(context.Context, schedulerapi.ListRequest) (schedulerapi.Page, error) {
	return schedulerapi.Page{Records: releasedJobs}, nil
}

type silentReporter struct{ installer.Reporter }

func (silentReporter) Info(string, ...any) {}
