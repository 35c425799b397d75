package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
)

func TestAnUnfinishedMigrationComesFirst(t *testing.T) {
	record := &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: system, Name: installation.MigrationRecord, Labels: installation.MigrationRecordLabels()},
		Data:       map[string]string{"migration.json": `{"version":1,"done":"stop"}`},
	}
	whole, none := sound(t), sound(t)
	clear(none.objects)
	for _, w := range []*world{whole, none} {
		w.objects["record"] = record
		first := w.examine()[0]
		require.Equal(t, Error, first.Level)
		require.Equal(t, "the migration from Dapr in the namespace dapr-system is not finished", first.Found)
		require.Contains(t, first.Why, "Apps with workflows are stopped")
		require.Contains(t, first.Fix, "dapr migrate -k -n dapr-system")
	}
}

func TestACompletedPodIsNoOldSidecar(t *testing.T) {
	w := sound(t)
	w.objects["app"] = appPod("1.0.0")
	w.app().Status.Phase = corev1.PodSucceeded
	for _, f := range w.examine() {
		require.Equal(t, OK, f.Level, "%+v", f)
	}
}

func TestASidecarWithoutItsImageIsAnError(t *testing.T) {
	w := sound(t)
	w.app().Status.ContainerStatuses[0] = corev1.ContainerStatus{Name: "daprd", State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ErrImagePull"}}}
	require.Equal(t, 2, Summarize(w.examine()).Errors, "the pod, and its app without a ready replica")
}
