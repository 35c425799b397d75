package installer

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

const (
	firstClaim   = "jobs-dapr-scheduler-server-0"
	hasScheduler = "command: [/scheduler]"
)

var standard = &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{
	Name: "standard", Annotations: map[string]string{"storageclass.kubernetes.io/is-default-class": "true"},
}}

func claim(name, volume string) *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: installation.DefaultNamespace, Name: name}, Spec: corev1.PersistentVolumeClaimSpec{VolumeName: volume},
	}
}

// storage gives the fixture a cluster with these classes, claims and volumes.
func (f fixture) storage(objects ...runtime.Object) *fake.Clientset {
	set := fake.NewClientset(objects...)
	f.Storage = &kubernetes.Client{Clientset: set}
	return set
}

func (f fixture) manifest() string { return f.helm.Releases[len(f.helm.Releases)-1].Manifest }

func claimsOf(t *testing.T, set *fake.Clientset) (names []string) {
	t.Helper()
	list, err := set.CoreV1().PersistentVolumeClaims(installation.DefaultNamespace).List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	for _, c := range list.Items {
		names = append(names, c.Name)
	}
	return names
}

// provisioning is a cluster in which a claim appears during the first wait.
type provisioning struct {
	*fakeCluster
	set   *fake.Clientset
	claim *corev1.PersistentVolumeClaim
}

func (p provisioning) WaitReady(ctx context.Context, namespace, selector string, watch kubernetes.Progress) error {
	_ = p.set.Tracker().Add(p.claim) // it exists during later waits
	return p.fakeCluster.WaitReady(ctx, namespace, selector, watch)
}

func TestInstallChecksVolumes(t *testing.T) {
	free := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pv"}, Status: corev1.PersistentVolumeStatus{Phase: corev1.VolumeAvailable}}
	manual := standard.DeepCopy()
	manual.Provisioner = "kubernetes.io/no-provisioner"
	for name, tt := range map[string]struct {
		objects []runtime.Object
		values  []string
		lacking string
	}{
		"a default class":        {objects: []runtime.Object{standard}},
		"a volume made by hand":  {objects: []runtime.Object{free}},
		"the volume of old jobs": {objects: []runtime.Object{claim(firstClaim, "pv")}},
		"in memory":              {values: []string{"dapr_scheduler.cluster.inMemoryStorage=true"}},
		"another etcd":           {values: []string{"dapr_scheduler.etcdEmbed=false", "dapr_scheduler.etcdClientEndpoints={etcd:2379}"}},
		"no class":               {lacking: "the cluster has no default StorageClass"},
		"too few volumes":        {objects: []runtime.Object{free}, values: []string{"global.ha.enabled=true"}, lacking: "the cluster has no default StorageClass"},
		"a class without volumes": {
			objects: []runtime.Object{manual}, lacking: `the StorageClass "standard" creates no volumes, and too few of its volumes are available`,
		},
		"a wrong class": {
			objects: []runtime.Object{standard}, values: []string{"dapr_scheduler.cluster.storageClassName=fast"},
			lacking: `the cluster has no StorageClass "fast" (it has standard)`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.storage(tt.objects...)
			o := options
			o.Values = o.Values.Clone()
			require.NoError(t, set(tt.values...).Change(o.Values))
			require.NoError(t, f.Install(t.Context(), o, f.cluster))
			if tt.lacking == "" {
				require.Contains(t, f.manifest(), hasScheduler)
				require.Contains(t, f.manifest(), "--scheduler-enabled=true")
				return
			}
			require.Equal(t, "! The scheduler is left out, so jobs and actor reminders are not available: it needs a volume, and "+tt.lacking, f.cluster.log[1])
			require.Contains(t, f.cluster.log[2], StorageChoices)
			require.NotContains(t, f.manifest(), "dapr-scheduler")
			require.Contains(t, f.manifest(), "--scheduler-enabled=false")
		})
	}
}

func TestInstallWithoutTheRightToListClasses(t *testing.T) {
	f := newFixture(t)
	f.storage().PrependReactor("list", "storageclasses", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewForbidden(storagev1.Resource("storageclasses"), "", errors.New("no"))
	})
	f.mustInstall(t)
	require.Contains(t, f.manifest(), hasScheduler)
}

func TestUpgradeAddsTheSchedulerWhenThereIsStorage(t *testing.T) {
	f := newFixture(t)
	// Like the first release, this one has no scheduler and no value that says so.
	f.mustInstall(t, "global.scheduler.enabled=false")
	f.helm.Releases[0].Values.Remove("global", "scheduler")
	cluster := f.storage()
	f.Version = "1.3.0"

	p := f.plan(t, set())
	require.Contains(t, p.Warnings[0], "The scheduler is left out")
	require.NoError(t, f.Upgrade(t.Context(), p, f.cluster))
	require.NotContains(t, f.manifest(), hasScheduler)
	p = f.plan(t, set())
	require.True(t, p.Empty())
	require.Contains(t, p.Warnings[0], "The scheduler is left out")

	require.NoError(t, cluster.Tracker().Add(standard))
	p = f.plan(t, set())
	require.Empty(t, p.Warnings)
	require.Contains(t, p.Objects, ObjectChange{Action: kubernetes.Create, Kind: "StatefulSet", Name: kubernetes.Scheduler})
	require.NoError(t, f.Upgrade(t.Context(), p, f.cluster))
	require.Contains(t, f.manifest(), hasScheduler)
}

func TestUpgradeNeverDropsARunningScheduler(t *testing.T) {
	f := newFixture(t)
	f.storage()
	f.mustInstall(t, "dapr_scheduler.cluster.inMemoryStorage=true")
	_, err := f.PlanUpgrade(t.Context(), set("dapr_scheduler.cluster.inMemoryStorage=false"))
	require.ErrorContains(t, err, "nothing was changed: the scheduler needs a volume, and the cluster has no default StorageClass")
}

func TestClaimsOfAFailedOperation(t *testing.T) {
	for name, tt := range map[string]struct {
		upgrade, before bool
		volume          string
		stays           bool
	}{
		"installation, no volume":  {},
		"installation, new volume": {volume: "pv"},
		"installation, old jobs":   {volume: "pv", before: true, stays: true},
		"upgrade, no volume":       {upgrade: true},
		"upgrade, new jobs":        {upgrade: true, volume: "pv", stays: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			cluster := f.storage(standard)
			if tt.before {
				cluster = f.storage(standard, claim(firstClaim, tt.volume))
			}
			f.Cluster = provisioning{f.cluster, cluster, claim(firstClaim, tt.volume)}
			f.cluster.ready = []error{&kubernetes.NotReadyError{}}
			var err error
			if tt.upgrade {
				f.mustInstall(t, "global.scheduler.enabled=false")
				err = f.Upgrade(t.Context(), f.plan(t, set("global.scheduler.enabled=true")), f.cluster)
			} else {
				err = f.Install(t.Context(), options, f.cluster)
			}
			require.ErrorContains(t, err, "not ready in time")
			require.Equal(t, tt.volume == "", strings.Contains(err.Error(), StorageChoices), err)
			require.Equal(t, tt.stays, len(claimsOf(t, cluster)) == 1)
		})
	}
}

// A rollback from three members to one would leave the scheduler without a majority.
func TestNewMembersComeLast(t *testing.T) {
	const third = ",dapr-scheduler-server-2="
	f := newFixture(t)
	f.mustInstall(t)
	f.cluster.ready = []error{&kubernetes.NotReadyError{}}
	require.Error(t, f.Upgrade(t.Context(), f.plan(t, set("global.ha.enabled=true")), f.cluster))
	require.Equal(t, []string{"Upgrade", "Rollback to 1"}, f.helm.Calls)
	for _, r := range f.helm.Releases {
		require.NotContains(t, r.Manifest, third)
	}

	f.helm.Calls, f.cluster.ready = nil, []error{nil, &kubernetes.NotReadyError{}}
	require.ErrorContains(t, f.Upgrade(t.Context(), f.plan(t, set("global.ha.enabled=true")), f.cluster), "Nothing was rolled back")
	require.Equal(t, []string{"Upgrade", "Upgrade"}, f.helm.Calls)
	require.Contains(t, f.manifest(), third)
	require.True(t, f.plan(t, set()).Empty())
}

func TestUninstallKeepsJobsUnlessAsked(t *testing.T) {
	const ofDapr = "dapr-scheduler-data-dir-dapr-scheduler-server-0"
	f := newFixture(t)
	cluster := f.storage(claim(firstClaim, "pv"), claim(ofDapr, "other"))
	f.mustInstall(t)
	require.NoError(t, f.Uninstall(t.Context(), f.removal(t, UninstallOptions{}), f.cluster))
	require.Contains(t, f.cluster.log, "i Jobs and reminders stay for the next installation, in the volumes of the claims "+firstClaim+". Delete them with --all")
	require.Len(t, claimsOf(t, cluster), 2)

	require.NoError(t, f.Uninstall(t.Context(), f.removal(t, UninstallOptions{All: true}), f.cluster))
	require.Contains(t, f.cluster.log, "i Deleted all jobs and reminders, with the claims "+firstClaim)
	require.Equal(t, []string{ofDapr}, claimsOf(t, cluster))
}
