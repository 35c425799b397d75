package installer

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

const (
	hasBackup = "command: [/scheduler, backup]"
	noBackup  = "The scheduler's backup is turned off"
)

func backupClaim(volume string) *corev1.PersistentVolumeClaim {
	c := claim(kubernetes.SchedulerBackup, volume)
	c.Labels = map[string]string{"app.kubernetes.io/name": kubernetes.SchedulerBackup}
	return c
}

func freeVolume(name string) *corev1.PersistentVolume {
	return &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}, Status: corev1.PersistentVolumeStatus{Phase: corev1.VolumeAvailable}}
}

func TestTheBackupIsInstalledWhereItGetsAVolume(t *testing.T) {
	named := standard.DeepCopy()
	named.Name, named.Annotations = "gp3", nil
	for name, tt := range map[string]struct {
		objects      []runtime.Object
		values       []string
		runs, warned bool
	}{
		"a default class":            {objects: []runtime.Object{standard}, runs: true},
		"only the scheduler's class": {objects: []runtime.Object{named}, values: []string{"dapr_scheduler.cluster.storageClassName=gp3"}, runs: true},
		"two volumes made by hand":   {objects: []runtime.Object{freeVolume("a"), freeVolume("b")}, runs: true},
		"one volume made by hand":    {objects: []runtime.Object{freeVolume("a")}, warned: true},
		"the volume of old jobs":     {objects: []runtime.Object{claim(firstClaim, "pv")}, warned: true},
		"that of old backups too":    {objects: []runtime.Object{claim(firstClaim, "pv"), backupClaim("other")}, runs: true},
		"only that of old backups":   {objects: []runtime.Object{backupClaim("other")}},
		"a claim of the user's":      {objects: []runtime.Object{freeVolume("a")}, values: []string{"schedulerBackup.existingClaim=mine"}, runs: true},
		"the user's wish":            {objects: []runtime.Object{freeVolume("a")}, values: []string{"schedulerBackup.enabled=true"}, runs: true},
		"no storage at all":          {},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.storage(tt.objects...)
			o := options
			o.Values = o.Values.Clone()
			require.NoError(t, set(tt.values...).Change(o.Values))
			require.NoError(t, f.Install(t.Context(), o, f.cluster))
			require.Equal(t, tt.runs, strings.Contains(f.manifest(), hasBackup))
			require.Equal(t, tt.warned, strings.Contains(strings.Join(f.cluster.log, "\n"), noBackup))
		})
	}
}

// beforeTheBackup returns an installation whose scheduler has its volume, and that neither has a backup nor a value for it.
func beforeTheBackup(t *testing.T) fixture {
	t.Helper()
	f := newFixture(t)
	f.mustInstall(t, "schedulerBackup.enabled=false")
	f.helm.Releases[0].Values.Remove("schedulerBackup")
	return f
}

func TestUpgradeAddsTheBackupWhereItGetsAVolume(t *testing.T) {
	f := beforeTheBackup(t)
	f.storage(standard, claim(firstClaim, "pv"))
	p := f.plan(t, set())
	require.Empty(t, p.Warnings)
	require.Contains(t, p.Objects, ObjectChange{Action: kubernetes.Create, Kind: "Deployment", Name: kubernetes.SchedulerBackup})

	f.storage(claim(firstClaim, "pv"))
	p = f.plan(t, set())
	require.Contains(t, p.Warnings[0], noBackup)
	require.True(t, p.Empty())
}

func TestABackupWithoutAVolumeLeavesNoClaim(t *testing.T) {
	f := beforeTheBackup(t)
	cluster := f.storage(standard, claim(firstClaim, "pv"))
	f.Cluster = provisioning{f.cluster, cluster, backupClaim("")}
	f.cluster.ready = []error{&kubernetes.NotReadyError{}}
	require.ErrorContains(t, f.Upgrade(t.Context(), f.plan(t, set()), f.cluster), "schedulerBackup.enabled=false to do without")
	require.Equal(t, []string{firstClaim}, claimsOf(t, cluster))
}

func TestUninstallKeepsBackupsUnlessAsked(t *testing.T) {
	f := newFixture(t)
	cluster := f.storage(standard, backupClaim("pv"))
	f.mustInstall(t)
	require.NoError(t, f.Uninstall(t.Context(), f.removal(t, UninstallOptions{}), f.cluster))
	require.Len(t, claimsOf(t, cluster), 1)
	require.NoError(t, f.Uninstall(t.Context(), f.removal(t, UninstallOptions{All: true}), f.cluster))
	require.Empty(t, claimsOf(t, cluster))

	cluster = f.storage(claim(kubernetes.SchedulerBackup, "pv"))
	require.NoError(t, f.Uninstall(t.Context(), f.removal(t, UninstallOptions{All: true}), f.cluster))
	require.Len(t, claimsOf(t, cluster), 1, "the user has created this claim")
}
