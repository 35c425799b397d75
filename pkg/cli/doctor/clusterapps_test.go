package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// findings returns the level and the text of each finding of a check, unless it is OK.
func (w *world) findings(check string) (all []string) {
	for _, f := range w.examine() {
		if f.Check == check && f.Level != OK {
			all = append(all, string(f.Level)+": "+f.Found)
		}
	}
	return all
}

// sleeper adds an app without pods.
func (w *world) sleeper(namespace, id string) *appsv1.StatefulSetSpec {
	set := &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: id}, Spec: appsv1.StatefulSetSpec{Replicas: new(int32(0))}}
	set.Spec.Template.Annotations = map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": id}
	w.objects["sleeper "+id] = set
	return &set.Spec
}

func TestMissingPullSecrets(t *testing.T) {
	named := func(name string) []corev1.LocalObjectReference {
		return []corev1.LocalObjectReference{{Name: name}, {}}
	}
	w := sound(t)
	w.servicePod("dapr-sentry").Spec.ImagePullSecrets = named("dapr-pull")
	w.servicePod(injector).Spec.Containers[0].Env = []corev1.EnvVar{{Name: "SIDECAR_IMAGE_PULL_SECRETS", Value: "dapr-pull"}}
	w.app().Spec.ImagePullSecrets = named("redis")
	w.objects["redis"].(*corev1.Secret).Type = corev1.SecretTypeOpaque
	w.sleeper("bank", "audit")
	w.sleeper("bank", "report").Template.Spec.ImagePullSecrets = named("own")
	for _, namespace := range []string{"bank", "unused"} {
		w.objects[namespace] = &corev1.ServiceAccount{ObjectMeta: meta(namespace, "default"), ImagePullSecrets: named("of-" + namespace)}
	}
	require.Equal(t, []string{
		"warning: the pull Secret bank/dapr-pull does not exist; it is named for the app audit, the app report",
		"warning: the pull Secret bank/of-bank does not exist; it is named for the app audit",
		"warning: the pull Secret bank/own does not exist; it is named for the app report",
		"warning: the pull Secret dapr-system/dapr-pull does not exist; it is named for the control plane",
		"warning: the pull Secret shop/redis has the type Opaque, which Kubernetes ignores for pulls; it is named for the app orders",
	}, w.findings("pull-secrets"))

	w.forbidden = []string{"secrets"}
	require.Equal(t, []string{
		"info: not checked, because you may not read them: the pull Secrets bank/dapr-pull, bank/of-bank, bank/own, dapr-system/dapr-pull, shop/redis",
	}, w.findings("pull-secrets"))

	w.forbidden, w.only = []string{"serviceaccounts"}, "bank"
	require.Equal(t, []string{"warning: the pull Secret bank/own does not exist; it is named for the app report"}, w.findings("pull-secrets"))

	w.objects["own"] = &corev1.Secret{ObjectMeta: meta("bank", "own"), Type: corev1.SecretTypeDockerConfigJson}
	require.Empty(t, w.findings("pull-secrets"))
}

func TestAPullSecretThatExistsOnlyWhileTheAppRuns(t *testing.T) {
	w := sound(t)
	w.add(`{apiVersion: secrets-store.csi.x-k8s.io/v1, kind: SecretProviderClass, metadata: {name: vault, namespace: bank}, spec: {secretObjects: [{secretName: synced}]}}`)
	w.sleeper("bank", "report").Template.Spec = corev1.PodSpec{
		ImagePullSecrets: []corev1.LocalObjectReference{{Name: "synced"}, {Name: "gone"}},
		Containers:       []corev1.Container{{VolumeMounts: []corev1.VolumeMount{{Name: "store"}}}},
		Volumes: []corev1.Volume{{Name: "store", VolumeSource: corev1.VolumeSource{CSI: &corev1.CSIVolumeSource{
			Driver: "secrets-store.csi.k8s.io", VolumeAttributes: map[string]string{"secretProviderClass": "vault"},
		}}}},
	}
	require.Equal(t, []string{"warning: the pull Secret bank/gone does not exist; it is named for the app report"}, w.findings("pull-secrets"))
}

func TestDataInPods(t *testing.T) {
	w := sound(t)
	w.add(`{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: db, namespace: shop}, scopes: [orders, cart], spec: {type: state.sqlite, version: v1,
		metadata: [{name: connectionString, value: /data/shop.db}]}}`)
	w.add(`{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: events, namespace: unused}, spec: {type: pubsub.in-memory, version: v1}}`)
	w.sleeper("shop", "not-in-scope")
	cart := w.sleeper("shop", "cart")
	cart.Template.Annotations["dapr.io/volume-mounts-rw"] = "data:/data"
	cart.VolumeClaimTemplates = []corev1.PersistentVolumeClaim{{ObjectMeta: metav1.ObjectMeta{Name: "data"}}}
	const (
		outside = "warning: the Component shop/db (state.sqlite) keeps its data outside the sidecar's persistent volumes, in the pods of orders"
		unused  = "info: the Component unused/events (pubsub.in-memory), which no app loads yet, keeps its data in the sidecar's memory"
	)
	require.ElementsMatch(t, []string{outside, unused}, w.findings("pod-storage"))

	w.app().Status.Phase = corev1.PodPending // the fake cluster cannot forward the ports of a running pod
	w.only, w.forbidden = "shop", []string{"deployments"}
	require.Equal(t, []string{outside}, w.findings("pod-storage"))

	w.forbidden = nil
	w.app().Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{}}}}
	w.app().Spec.Containers[1].VolumeMounts = []corev1.VolumeMount{{Name: "v", MountPath: "/data"}}
	require.Empty(t, w.findings("pod-storage"))

	cart.Replicas = new(int32(2))
	require.Equal(t, []string{
		"warning: the Component shop/db (state.sqlite) keeps its data on a separate volume for each replica, in the pods of cart",
	}, w.findings("pod-storage"))
}
