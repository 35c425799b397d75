package installer

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

const toPostgreSQL, toEtcd = "dapr_scheduler.postgresql.secretName=db", "dapr_scheduler.postgresql.secretName="

// movingCluster has a scheduler that moves its jobs when it becomes ready.
type movingCluster struct {
	*fakeCluster
	f fixture
}

func jobsIn(store string) *corev1.ConfigMap {
	return &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: installation.DefaultNamespace, Name: "dapr-scheduler-data"}, Data: map[string]string{"created": "then", "store": store},
	}
}

func (c movingCluster) WaitReady(ctx context.Context, namespace, selector string, watch kubernetes.Progress) error {
	err := c.fakeCluster.WaitReady(ctx, namespace, selector, watch)
	if to := c.f.helm.Releases[len(c.f.helm.Releases)-1].Values.Text(moveJobsTo...); to != "" && err == nil {
		_, err = c.f.images.cluster.CoreV1().ConfigMaps(namespace).Update(ctx, jobsIn(to), metav1.UpdateOptions{})
	}
	return err
}

func onEtcd(t *testing.T, expressions ...string) fixture {
	t.Helper()
	f := newFixture(t)
	f.mustInstall(t, expressions...)
	f.images.cluster = fake.NewClientset(jobsIn(""))
	f.Cluster = movingCluster{f.cluster, f}
	return f
}

// revisions upgrades, and returns SECRET>TARGET for each new revision.
func (f fixture) revisions(t *testing.T, expressions ...string) (made []string) {
	t.Helper()
	before := len(f.helm.Releases)
	require.NoError(t, f.Upgrade(t.Context(), f.plan(t, set(expressions...)), f.cluster))
	for _, r := range f.helm.Releases[before:] {
		made = append(made, r.Values.Text(postgreSQLSecret...)+">"+r.Values.Text(moveJobsTo...))
	}
	return made
}

func TestJobsMoveThereAndBack(t *testing.T) {
	t.Parallel()
	f := onEtcd(t, "dapr_scheduler.replicaCount=3")
	f.Version = "1.3.0"
	require.Equal(t, []string{">", "db>postgresql", "db>"}, f.revisions(t, toPostgreSQL, "dapr_scheduler.replicaCount=1"), "the new image comes first")
	require.Contains(t, f.helm.Releases[2].Manifest, ",dapr-scheduler-server-2=", "etcd keeps its members until the jobs have left")
	require.NotContains(t, f.manifest(), ",dapr-scheduler-server-1=")

	_, args, err := f.plan(t, set("dapr_scheduler.postgresql.secretKey=uri")).databaseCheck()
	require.NoError(t, err)
	require.Equal(t, []string{"check-postgresql", "--postgresql-connection-string-file=/var/run/secrets/dapr.io/postgresql/uri", "--created=then"}, args)
	require.Equal(t, []string{"db>etcd", ">"}, f.revisions(t, toEtcd))
}

func TestAFailedMoveEndsInEitherDirection(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		jobsIn     string
		next, want []string
	}{
		"repeated before the copy": {"etcd", []string{toPostgreSQL}, []string{"db>postgresql", "db>"}},
		"finished after the copy":  {"postgresql", nil, []string{"db>"}},
		"undone before the copy":   {"etcd", []string{toEtcd}, []string{">"}},
		"undone after the copy":    {"postgresql", []string{toEtcd}, []string{"db>etcd", ">"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := onEtcd(t)
			f.cluster.ready = []error{errors.New("interrupted")}
			require.ErrorContains(t, f.Upgrade(t.Context(), f.plan(t, set(toPostgreSQL)), f.cluster), "Nothing was rolled back")
			require.Equal(t, []string{"Upgrade"}, f.helm.Calls)
			f.images.cluster = fake.NewClientset(jobsIn(tt.jobsIn))
			require.Equal(t, tt.want, f.revisions(t, tt.next...))
			_, fixed := f.helm.Releases[len(f.helm.Releases)-1].Values.Lookup(schedulerChart, "replicaCount")
			require.False(t, fixed, "global.ha.enabled must still add replicas")
		})
	}
}
