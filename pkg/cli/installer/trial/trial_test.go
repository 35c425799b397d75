package trial

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func parse[T any](t *testing.T, text string) *T {
	t.Helper()
	var v T
	require.NoError(t, yaml.UnmarshalStrict([]byte(text), &v))
	return &v
}

func TestATrialRunsNothingOfTheApp(t *testing.T) {
	whole := parse[corev1.Pod](t, `
metadata: {namespace: shop, labels: {app: cart, dapr.io/app-id: cart}, annotations: {team: a, dapr.io/enabled: "true"}}
spec:
  serviceAccountName: cart
  imagePullSecrets: [{name: login}]
  hostNetwork: true
  affinity: {podAntiAffinity: {}}
  initContainers: [{name: migrate, image: cart, envFrom: [{secretRef: {name: db}}]}]
  containers:
    - name: app
      image: cart
      env: [{name: PLAIN, value: x}, {name: LD_PRELOAD, valueFrom: {secretKeyRef: {name: s, key: k}}}]
      volumeMounts: [{name: data, mountPath: /data}, {name: tls, mountPath: /tls}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}, {name: tls, secret: {secretName: tls}}, {name: unused, secret: {secretName: gone}}]`)
	before := whole.DeepCopy()
	pod := reduce(whole, *parse[corev1.Container](t, `{name: daprd, image: dapr, args: [--version], restartPolicy: Always, lifecycle: {}, ports: [{containerPort: 1, hostPort: 1}]}`))
	require.Equal(t, parse[corev1.Pod](t, `
metadata: {namespace: shop, generateName: dapr-trial-}
spec:
  serviceAccountName: cart
  automountServiceAccountToken: false
  imagePullSecrets: [{name: login}]
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  readinessGates: [{conditionType: dapr.io/never}]
  containers:
    - name: dapr-trial
      image: dapr
      args: [--version]
      ports: [{containerPort: 1}]
      env: [{name: TRIAL_0, valueFrom: {secretKeyRef: {name: s, key: k}}}]
      envFrom: [{prefix: TRIAL_, secretRef: {name: db}}]
      volumeMounts: [{name: tls, mountPath: /trial/tls, readOnly: true}]
  volumes: [{name: tls, secret: {secretName: tls}}]`), pod)

	resemble(pod, whole)
	require.Equal(t, map[string]string{"app": "cart"}, pod.Labels)
	require.Equal(t, map[string]string{"team": "a"}, pod.Annotations)
	require.Equal(t, before, whole)
}

func TestAQuotaNeedsRoomForAllNewSidecars(t *testing.T) {
	quotas := []corev1.ResourceQuota{*parse[corev1.ResourceQuota](t, `
metadata: {name: team, namespace: shop}
status: {hard: {requests.memory: 1Gi, cpu: "1"}, used: {requests.memory: 924Mi, cpu: "2"}}`)}
	old := parse[corev1.Pod](t, `spec: {containers: [{name: daprd, resources: {requests: {memory: 24Mi, cpu: 10m}}}]}`)
	sidecar := parse[corev1.Container](t, `resources: {requests: {memory: 64Mi, cpu: 10m}}`)
	growth := make(corev1.ResourceList)
	addGrowth(growth, []*corev1.Pod{old, old}, sidecar)
	require.Empty(t, exceeded(quotas, growth))
	addGrowth(growth, []*corev1.Pod{old}, sidecar)
	require.Equal(t, []string{"the new sidecars in the namespace shop need 120Mi more of requests.memory, and the ResourceQuota team has 100Mi left; raise it"}, exceeded(quotas, growth))
}
