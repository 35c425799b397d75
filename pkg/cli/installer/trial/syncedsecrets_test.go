package trial

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	authv1 "k8s.io/api/authorization/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes/fake"
	k8stesting "k8s.io/client-go/testing"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

// stateWithoutSecrets is what a kubelet makes of a trial's pod in a namespace that has no Secret.
func stateWithoutSecrets(pod corev1.PodSpec) corev1.ContainerState {
	state := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}
	need := func(name string, optional *bool) {
		if optional == nil || !*optional {
			state = corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CreateContainerConfigError", Message: fmt.Sprintf("secret %q not found", name)}}
		}
	}
	for _, v := range pod.Containers[0].Env {
		need(v.ValueFrom.SecretKeyRef.Name, v.ValueFrom.SecretKeyRef.Optional)
	}
	for _, source := range pod.Containers[0].EnvFrom {
		need(source.SecretRef.Name, source.SecretRef.Optional)
	}
	for _, v := range pod.Volumes {
		if v.Secret != nil {
			need(v.Secret.SecretName, v.Secret.Optional)
		} else if secret := v.Projected.Sources[0].Secret; secret != nil {
			need(secret.Name, secret.Optional)
		}
	}
	if len(pod.ImagePullSecrets) > 0 {
		state = corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ErrImagePull", Message: "401 Unauthorized"}}
	}
	return state
}

// tryCronJob runs the trial in a cluster with one app, and the SecretProviderClass vault, which syncs the Secret db.
func tryCronJob(t *testing.T, cronJob string, mayReadClass bool) Result {
	t.Helper()
	set := fake.NewClientset(parse[batchv1.CronJob](t, cronJob))
	created := func(a k8stesting.Action) runtime.Object { return a.(k8stesting.CreateAction).GetObject() }
	set.PrependReactor("create", "selfsubjectaccessreviews", func(k8stesting.Action) (bool, runtime.Object, error) {
		return true, &authv1.SelfSubjectAccessReview{Status: authv1.SubjectAccessReviewStatus{Allowed: true}}, nil
	})
	set.PrependReactor("create", "pods", func(a k8stesting.Action) (bool, runtime.Object, error) { return true, created(a), nil })
	set.PrependReactor("create", "jobs", func(a k8stesting.Action) (bool, runtime.Object, error) {
		job, labels := created(a).(*batchv1.Job), map[string]string{"job": "1"}
		job.Name, job.Namespace, job.Spec.Selector = "trial", "shop", &metav1.LabelSelector{MatchLabels: labels}
		return true, job, set.Tracker().Add(&corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: "trial-1", Namespace: "shop", Labels: labels}, Spec: job.Spec.Template.Spec,
			Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{Name: name, State: stateWithoutSecrets(job.Spec.Template.Spec)}}},
		})
	})
	dynamic := dynamicfake.NewSimpleDynamicClient(runtime.NewScheme(), parse[unstructured.Unstructured](t, `
{apiVersion: secrets-store.csi.x-k8s.io/v1, kind: SecretProviderClass, metadata: {name: vault, namespace: shop}, spec: {secretObjects: [{secretName: db}]}}`))
	dynamic.PrependReactor("get", "*", func(a k8stesting.Action) (bool, runtime.Object, error) {
		return !mayReadClass, nil, apierrors.NewForbidden(a.GetResource().GroupResource(), "vault", errors.New("no right"))
	})
	injector := parse[unstructured.Unstructured](t, `
{apiVersion: apps/v1, kind: Deployment, metadata: {name: dapr-sidecar-injector}, spec: {template: {spec: {containers: [{env: [{name: SIDECAR_IMAGE, value: dapr}]}]}}}}`)
	result, err := Run(t.Context(), &kubernetes.Client{Clientset: set, Dynamic: dynamic}, Options{
		Namespace: "dapr-system", Objects: []*unstructured.Unstructured{injector}, Timeout: time.Minute, Warn: t.Logf,
	})
	require.NoError(t, err)
	return result
}

func TestSecretsThatExistOnlyWhileTheAppRuns(t *testing.T) {
	const cronJob = `
metadata: {name: report, namespace: shop}
spec:
  jobTemplate:
    spec:
      template:
        metadata:
          annotations: {dapr.io/enabled: "true", dapr.io/app-id: report, dapr.io/api-token-secret: db}
        spec:
          imagePullSecrets: []
          initContainers: [{name: migrate, image: report, envFrom: [{secretRef: {name: db}}]}]
          containers:
            - name: app
              image: report
              env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: db, key: password}}}]
              volumeMounts: [{name: store, mountPath: /store}, {name: file, mountPath: /file}, {name: all, mountPath: /all}]
          volumes:
            - {name: store, csi: {driver: secrets-store.csi.k8s.io, volumeAttributes: {secretProviderClass: vault}}}
            - {name: file, secret: {secretName: db}}
            - {name: all, projected: {sources: [{secret: {name: db}}]}}`
	require.Equal(t, Result{}, tryCronJob(t, cronJob, true))

	for name, tt := range map[string]struct{ old, changed, want string }{
		"another Secret":      {"{name: db, key", "{name: gone, key", `secret "gone" not found`},
		"another pull Secret": {"[]", "[{name: gone}]", "401 Unauthorized"},
		"a missing class":     {"Class: vault", "Class: gone", `secret "db" not found`},
		"another driver":      {"secrets-store.csi", "other.csi", `secret "db" not found`},
		"an unused volume":    {"{name: store, mountPath: /store}, ", "", `secret "db" not found`},
	} {
		result := tryCronJob(t, strings.Replace(cronJob, tt.old, tt.changed, 1), true)
		require.Len(t, result.Failed, 1, name)
		require.Contains(t, result.Failed[0], tt.want, name)
	}

	result := tryCronJob(t, strings.Replace(cronJob, "[]", "[{name: db}]", 1), true)
	require.Empty(t, result.Failed)
	require.Len(t, result.Unproven, 1)
	require.Contains(t, result.Unproven[0], "its pull Secret db may exist only while the app runs")

	result = tryCronJob(t, cronJob, false)
	require.Empty(t, result.Failed)
	require.Len(t, result.Warnings, 1)
	require.Contains(t, result.Warnings[0], "the Secrets of the CronJob shop/report were not checked: read the SecretProviderClass vault")
}
