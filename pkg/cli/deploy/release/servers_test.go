package release

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// readyPostgres returns the StatefulSet of the bundled server, whose newest revision is "new".
func readyPostgres(image string) *appsv1.StatefulSet {
	set := &appsv1.StatefulSet{TypeMeta: metav1.TypeMeta{APIVersion: "apps/v1", Kind: "StatefulSet"}}
	set.ObjectMeta = metav1.ObjectMeta{Namespace: "shop", Name: "shop-postgres", UID: "postgres"}
	set.Labels, _ = labels.ConvertSelectorToLabelsMap(projectchart.PostgresSelector("shop"))
	set.Spec.Replicas = new(int32(1))
	set.Spec.Selector = &metav1.LabelSelector{MatchLabels: set.Labels}
	set.Spec.Template.Spec.Containers = []corev1.Container{{Name: "postgres", Image: image}}
	set.Status = appsv1.StatefulSetStatus{Replicas: 1, ReadyReplicas: 1, UpdatedReplicas: 1, AvailableReplicas: 1, CurrentRevision: "new", UpdateRevision: "new"}
	return set
}

func TestMigrationsRunOnTheNextPostgres(t *testing.T) {
	rendered := func(image string) []*unstructured.Unstructured {
		var o unstructured.Unstructured
		require.NoError(t, projectchart.Convert(readyPostgres(image), &o.Object))
		return []*unstructured.Unstructured{&o}
	}
	for after, failure := range map[string]error{"pgvector": nil, "postgres": errors.New("the migration has failed")} {
		c := newFakeCluster(t)
		require.NoError(t, c.objects.Tracker().Add(readyPostgres("postgres")))
		image := func() string {
			set, err := c.objects.AppsV1().StatefulSets("shop").Get(t.Context(), "shop-postgres", metav1.GetOptions{})
			require.NoError(t, err)
			return set.Spec.Template.Spec.Containers[0].Image
		}
		d := c.command()
		d.Facts.Cluster = &plan.Cluster{Installed: rendered("postgres")}
		d.plan = &plan.Plan{Objects: rendered("pgvector")}
		var during string
		err := d.withNextPostgres(t.Context(), func() error {
			during = image()
			return failure
		})
		require.ErrorIs(t, err, failure)
		assert.Equal(t, "pgvector", during)
		assert.Equal(t, after, image())
	}
}

func TestOnlyAnOutdatedServerThatIsNotReadyIsReplaced(t *testing.T) {
	c := newFakeCluster(t)
	set := readyPostgres("postgres")
	require.NoError(t, c.objects.Tracker().Add(set))
	add := func(name, revision string, phase corev1.PodPhase) {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}, Status: corev1.PodStatus{Phase: phase}}
		pod.Labels = labels.Merge(set.Labels, labels.Set{appsv1.StatefulSetRevisionLabel: revision})
		pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(set, set.GroupVersionKind())}
		require.NoError(t, c.objects.Tracker().Add(pod))
	}
	add("stuck", "old", corev1.PodPending)
	add("serving", "old", corev1.PodRunning)
	add("starting", "new", corev1.PodPending)

	c.command().replaceStuckServers(t.Context())
	pods, err := c.objects.CoreV1().Pods("shop").List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	var left []string
	for _, pod := range pods.Items {
		left = append(left, pod.Name)
	}
	assert.ElementsMatch(t, []string{"serving", "starting"}, left)
}
