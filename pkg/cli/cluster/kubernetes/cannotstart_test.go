package kubernetes

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
)

const denied = "pull access denied, repository does not exist or may require authorization"

func TestTheSidecarsPullExplainsAnAppThatCrashes(t *testing.T) {
	status := container(crashed(1, "Error", ""))
	status.ContainerStatuses = append(status.ContainerStatuses, corev1.ContainerStatus{Name: "daprd", Image: "dapr:2", State: waiting("ImagePullBackOff", "Back-off pulling image")})
	c := &Client{Clientset: fake.NewClientset(event("a-1", `Failed to pull image "dapr:2": `+denied, 2), event("a-1", "Error: ImagePullBackOff", 1))}
	problem, stuck := c.StartProblem(t.Context(), podOf("a", status))
	require.True(t, stuck)
	require.ErrorContains(t, problem.Err(), "pod a-1: the image dapr:2 cannot be pulled: "+denied)
}

func TestASecretThatTheKubeletHasNotSeenYet(t *testing.T) {
	pod, unseen := podOf("a", container(waiting("ErrImagePull", denied))), event("a-1", "Unable to retrieve some image pull secrets (login)", 0)
	pod.CreationTimestamp, pod.Spec.ImagePullSecrets = metav1.Now(), []corev1.LocalObjectReference{{Name: "login"}}
	unseen.Reason = "FailedToRetrieveImagePullSecret"
	secret := &corev1.Secret{ObjectMeta: named("login")}
	stuck := func(objects ...runtime.Object) bool {
		_, is := (&Client{Clientset: fake.NewClientset(objects...)}).StartProblem(t.Context(), pod)
		return is
	}
	require.False(t, stuck(secret, unseen))
	require.True(t, stuck(unseen), "there is no such Secret")
	require.True(t, stuck(secret), "its password is wrong")
	pod.CreationTimestamp = metav1.NewTime(time.Now().Add(-2 * kubeletLag))
	require.True(t, stuck(secret, unseen))
	waited := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{FinishedAt: metav1.Now()}}
	pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{Name: "wait-for-postgres", State: waited}}
	require.False(t, stuck(secret, unseen), "the container's turn has only just come")
}

func TestProblemsThatOnlyEventsShow(t *testing.T) {
	template := corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{"dapr.io/app-id": "shop"}}}
	set := &appsv1.StatefulSet{ObjectMeta: named("a"), Spec: appsv1.StatefulSetSpec{Replicas: new(int32(2)), Template: template, Selector: deployment("a", 1, 1).Spec.Selector}}
	cluster := fake.NewClientset(set, podOf("a", container(waiting("ContainerCreating", ""))))
	c := &Client{Clientset: cluster}
	problems, err := c.AppProblems(t.Context(), theNamespace, "shop")
	require.NoError(t, err)
	require.Empty(t, problems)

	mount, refusal := event("a-1", `secret "tls" not found`, 0), event("a", "exceeded quota", 0)
	mount.Reason, refusal.Reason = "FailedMount", "FailedCreate"
	require.NoError(t, cluster.Tracker().Add(mount))
	require.NoError(t, cluster.Tracker().Add(refusal))
	problems, err = c.AppProblems(t.Context(), theNamespace, "shop")
	require.NoError(t, err)
	require.Len(t, problems, 2)
	require.Equal(t, `pod a-1: FailedMount: secret "tls" not found`, problems[0].String())
	require.Equal(t, "a: the cluster refuses its pods: exceeded quota", problems[1].String())
}

func TestRestartEndsForANewPodWithoutItsImage(t *testing.T) {
	now := time.Now()
	stuck := func(name, stamp string) *corev1.Pod {
		pod := podOf("a", container(waiting("ErrImagePull", denied)))
		pod.Name, pod.Annotations = name, map[string]string{restartedAt: stamp}
		pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "Deployment", Name: "a", Controller: new(true)}}
		pod.Spec.Containers = []corev1.Container{{Name: "daprd", Args: []string{"--app-id", "shop"}}}
		return pod
	}
	c := &Client{Clientset: fake.NewClientset(deployment("a", 1, 0), stuck("earlier", ""), stuck("new", now.UTC().Format(time.RFC3339Nano)))}
	require.ErrorContains(t, c.RestartApp(t.Context(), theNamespace, "shop", now, nil), "pod new: the image example.com/dapr:1 cannot be pulled: "+denied)
}
