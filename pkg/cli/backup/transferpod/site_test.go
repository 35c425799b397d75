package transferpod_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	authv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/kubernetes/scheme"
	k8stesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/cli/backup/transferpod"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

const shop = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  replicas: 0
  selector: {matchLabels: {app: shop}}
  template:
    metadata:
      labels: {app: shop, tier: web, azure.workload.identity/use: "true"}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: shop
        dapr.io/config: orders
        dapr.io/wake-on-call: "true"
        dapr.io/env: REGION=north
        dapr.io/api-token-secret: token
        dapr.io/sidecar-listen-addresses: 0.0.0.0
        dapr.io/unix-domain-socket-path: /tmp
        dapr.io/enable-native-sidecar: "true"
        dapr.io/pluggable-components: driver
        dapr.io/volume-mounts-rw: data:/data,scratch:/scratch
    spec:
      serviceAccountName: shop
      hostNetwork: true
      initContainers: [{name: migrate}, {name: proxy, restartPolicy: Always}]
      containers:
        - {name: app, volumeMounts: [{name: uploads, mountPath: /uploads}, {name: vault, mountPath: /vault}]}
        - {name: driver}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: data}}
        - {name: scratch, emptyDir: {}}
        - {name: uploads, persistentVolumeClaim: {claimName: uploads}}
        - {name: vault, csi: {driver: secrets-store.csi.k8s.io}}`

// cluster is a fake one, whose objects are in the namespace team.
type cluster struct {
	*fake.Clientset
	dynamic *dynamicfake.FakeDynamicClient
	// forbidden are the resources that the user may not use.
	forbidden []string
	warnings  []string
}

func newCluster(t *testing.T, objects ...string) *cluster {
	t.Helper()
	c := &cluster{Clientset: fake.NewClientset()}
	c.dynamic = dynamicfake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), map[schema.GroupVersionResource]string{
		{Group: "dapr.io", Version: "v1alpha1", Resource: "components"}:    "ComponentList",
		{Group: "keda.sh", Version: "v1alpha1", Resource: "scaledobjects"}: "ScaledObjectList",
		{Group: "keda.sh", Version: "v1alpha1", Resource: "scaledjobs"}:    "ScaledJobList",
	})
	for _, text := range objects {
		o := new(unstructured.Unstructured)
		require.NoError(t, yaml.Unmarshal([]byte(text), o), text)
		o.SetNamespace("team")
		typed, err := scheme.Scheme.New(o.GroupVersionKind())
		if err != nil {
			require.NoError(t, c.dynamic.Tracker().Add(o))
			continue
		}
		require.NoError(t, runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, typed))
		require.NoError(t, c.Tracker().Add(typed))
	}
	c.PrependReactor("create", "selfsubjectaccessreviews", func(a k8stesting.Action) (bool, runtime.Object, error) {
		review := a.(k8stesting.CreateAction).GetObject().(*authv1.SelfSubjectAccessReview)
		asked := review.Spec.ResourceAttributes
		review.Status.Allowed = asked.Namespace == "team" && !slices.Contains(c.forbidden, asked.Resource)
		return true, review, nil
	})
	c.dynamic.PrependReactor("list", "*", func(a k8stesting.Action) (bool, runtime.Object, error) {
		return slices.Contains(c.forbidden, a.GetResource().Resource), nil, apierrors.NewForbidden(a.GetResource().GroupResource(), "", errors.New("no"))
	})
	return c
}

func (c *cluster) open(t *testing.T, store string) (*transferpod.Site, error) {
	t.Helper()
	return transferpod.Open(t.Context(), &kubernetes.Client{Clientset: c.Clientset, Dynamic: c.dynamic}, transferpod.Options{
		Namespace: "team", AppID: "shop", Stores: strings.Fields(store),
		Warn: func(format string, args ...any) { c.warnings = append(c.warnings, fmt.Sprintf(format, args...)) },
	})
}

func (c *cluster) site(t *testing.T) *transferpod.Site {
	t.Helper()
	site, err := c.open(t, "")
	require.NoError(t, err)
	return site
}

func TestOpenNamesWhatIsMissing(t *testing.T) {
	c := newCluster(t)
	_, err := c.open(t, "")
	require.ErrorContains(t, err, "deploy the app with zero replicas")
	c.forbidden = []string{"jobs"}
	_, err = c.open(t, "")
	require.ErrorContains(t, err, "jobs.batch: create, delete, list, patch in the namespace team")
}

func TestDataInThePod(t *testing.T) {
	for name, tt := range map[string]struct{ path, cache, store, refusal, warning string }{
		"a claim":                 {path: "/data/db"},
		"an emptyDir":             {path: "/scratch/db", refusal: "on a temporary volume"},
		"memory":                  {path: ":memory:", refusal: "in the sidecar's memory"},
		"a cache":                 {path: ":memory:", cache: "true", warning: "is not moved"},
		"a cache that is chosen":  {path: ":memory:", cache: "true", store: "db", refusal: "in the sidecar's memory"},
		"another store is chosen": {path: ":memory:", store: "other", warning: "stopping the app can lose it"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, shop, fmt.Sprintf(`{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: db, annotations: {dapr.io/pod-local-data: %q}},
				spec: {type: state.sqlite, version: v1, metadata: [{name: connectionString, value: %q}]}}`, tt.cache, tt.path))
			_, err := c.open(t, tt.store)
			if tt.refusal != "" {
				require.ErrorContains(t, err, tt.refusal)
				return
			}
			require.NoError(t, err)
			require.Equal(t, tt.warning == "", c.warnings == nil)
			require.Contains(t, strings.Join(c.warnings, "\n"), tt.warning)
		})
	}
}

func TestWriters(t *testing.T) {
	const (
		template = `template: {metadata: {annotations: {dapr.io/enabled: "true", dapr.io/app-id: shop}}}`
		store    = `{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: shared}, spec: {type: state.redis, version: v1}, scopes: [shop, cart]}`
		pod      = `{apiVersion: v1, kind: Pod, metadata: {name: p, %s}, spec: {containers: [{name: daprd, args: [--app-id, %s]}]}, status: {phase: %s}}`
		set      = `{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: s}, spec: {replicas: 1, ` + template + `}}`
		cronJob  = `{apiVersion: batch/v1, kind: CronJob, metadata: {name: c}, spec: {suspend: %t, jobTemplate: {spec: {` + template + `}}}}`
		job      = `{apiVersion: batch/v1, kind: Job, metadata: {name: j}, spec: {` + template + `}, status: {conditions: [%s]}}`
		scaled   = `{apiVersion: keda.sh/v1alpha1, kind: ScaledObject, metadata: {name: k, annotations: {%s}}, spec: {scaleTargetRef: {name: %s}}}`
		jobs     = `{apiVersion: keda.sh/v1alpha1, kind: ScaledJob, metadata: {name: k}, spec: {jobTargetRef: {` + template + `}}}`
		hpa      = `{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: h, %s}, spec: {minReplicas: %d, scaleTargetRef: {kind: Deployment, name: shop}}}`
		pause    = "the ScaledObject k (any call wakes the app): annotate --overwrite scaledobject/k autoscaling.keda.sh/paused-replicas=0"
	)
	f := fmt.Sprintf
	for name, tt := range map[string]struct{ object, forbidden, want string }{
		"a pod":                 {object: f(pod, "", "shop", "Pending"), want: "the pod p: delete pod/p"},
		"a terminating pod":     {object: f(pod, `deletionTimestamp: "2026-01-01T00:00:00Z"`, "shop", "Running"), want: "the terminating pod p: wait --for=delete --timeout=5m pod/p"},
		"an evicted pod":        {object: f(pod, "", "shop", "Failed")},
		"a transfer's pod":      {object: f(pod, "labels: {dapr.io/state-transfer: shop}", "shop", "Running")},
		"an app with the store": {object: f(pod, "", "cart", "Running"), want: "the pod p: delete pod/p"},
		"another app":           {object: f(pod, "", "mail", "Running")},
		"replicas":              {object: set, want: "the StatefulSet team/s: scale statefulset/s --replicas=0"},
		"a CronJob":             {object: f(cronJob, false), want: `the CronJob team/c: patch cronjob/c -p '{"spec":{"suspend":true}}'`},
		"a suspended CronJob":   {object: f(cronJob, true)},
		"a Job":                 {object: f(job, ""), want: `the Job j: patch job/j -p '{"spec":{"suspend":true}}'`},
		"a complete Job":        {object: f(job, `{type: Complete, status: "True"}`)},
		"KEDA":                  {object: f(scaled, "", "shop"), want: pause},
		"KEDA for another app":  {object: f(scaled, "", "mail")},
		"KEDA paused":           {object: f(scaled, `autoscaling.keda.sh/paused: "true"`, "shop")},
		"KEDA paused at 0":      {object: f(scaled, `autoscaling.keda.sh/paused-replicas: "0"`, "shop")},
		"KEDA paused at 1":      {object: f(scaled, `autoscaling.keda.sh/paused-replicas: "1"`, "shop"), want: pause},
		"KEDA unreadable":       {object: f(hpa, "ownerReferences: [{kind: ScaledObject, name: k, controller: true}]", 1), forbidden: "scaledobjects", want: pause},
		"a ScaledJob":           {object: jobs, want: "the ScaledJob k: annotate --overwrite scaledjob/k autoscaling.keda.sh/paused=true"},
		"an autoscaler from 1":  {object: f(hpa, "", 1)},
		"an autoscaler from 0":  {object: f(hpa, "", 0), want: "the HorizontalPodAutoscaler h: delete hpa/h"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, shop, store, tt.object)
			c.forbidden = []string{tt.forbidden}
			writers, err := c.site(t).Writers(t.Context(), []string{"shared"})
			require.NoError(t, err)
			var lines []string
			for _, w := range writers {
				lines = append(lines, w.Name+": "+strings.TrimPrefix(w.Stop, "kubectl -n team "))
			}
			require.Equal(t, tt.want, strings.Join(lines, "\n"))
		})
	}
}
