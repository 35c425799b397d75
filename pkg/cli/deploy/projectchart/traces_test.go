package projectchart_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// tracedShop is the shop with a runtime, and a Configuration whose spec is given as YAML.
func tracedShop(t *testing.T, spec string) projectchart.Values {
	t.Helper()
	var configuration projectchart.Object
	require.NoError(t, yaml.Unmarshal([]byte("{apiVersion: dapr.io/v1alpha1, kind: Configuration, metadata: {name: shop}, spec: "+spec+"}"), &configuration))
	v := shop()
	v.RuntimeImage = "dapr:1"
	v.Resources = []projectchart.Object{configuration}
	return v
}

func TestWhereSpansGo(t *testing.T) {
	const (
		store = "zipkin: {endpointAddress: 'http://shop-traces:9411/api/v2/spans'}"
		own   = "{samplingRate: '0.5', otel: {endpointAddress: 'otel:4317', headers: [{name: key, envRef: KEY}]}}"
	)
	for name, c := range map[string]struct {
		tracing, values, want string
		hasStore              bool
	}{
		"no setting":                {tracing: "{}", want: "{samplingRate: '0.1', " + store + "}", hasStore: true},
		"the Configuration's rate":  {tracing: "{samplingRate: '1'}", want: "{samplingRate: '1', " + store + "}", hasStore: true},
		"the value's rate":          {tracing: "{samplingRate: '1'}", values: "traces: {samplingRate: 0.02}", want: "{samplingRate: '0.02', " + store + "}", hasStore: true},
		"off in the Configuration":  {tracing: "{samplingRate: '0'}", want: "{samplingRate: '0'}"},
		"off by the value":          {tracing: own, values: "traces: {collector: none}", want: "{samplingRate: '0'}"},
		"the Configuration's own":   {tracing: own, want: own},
		"a collector in a variable": {tracing: "{}", values: "defaults: {annotations: {dapr.io/env: 'OTEL_EXPORTER_OTLP_ENDPOINT=http://otel:4317'}}", want: "{}"},
		"no runtime":                {tracing: "{samplingRate: '1'}", values: "runtimeImage: ''", want: "{samplingRate: '1'}"},
		"the value's collector": {
			tracing: own, values: "traces: {collector: 'https://otel.example.com'}",
			want: "{samplingRate: '0.5', otel: {endpointAddress: 'https://otel.example.com', protocol: http, isSecure: true}}",
		},
		"the value's Zipkin": {
			tracing: "{}", values: "traces: {collector: 'http://zipkin:9411/api/v2/spans'}",
			want: "{samplingRate: '0.1', zipkin: {endpointAddress: 'http://zipkin:9411/api/v2/spans'}}",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := mustRender(t, tracedShop(t, "{tracing: "+c.tracing+"}"), c.values)
			var got struct {
				Spec struct{ Tracing map[string]any }
			}
			require.NoError(t, yaml.Unmarshal([]byte(r["Configuration/shop"]), &got))
			var want map[string]any
			require.NoError(t, yaml.Unmarshal([]byte(c.want), &want))
			assert.Equal(t, want, got.Spec.Tracing)
			assert.Equal(t, c.hasStore, r["Deployment/shop-traces"] != "")
		})
	}
}

func TestTheTraceStore(t *testing.T) {
	v := tracedShop(t, "{}")
	v.RuntimePullSecrets = []string{"ours", "theirs"}
	r := mustRender(t, v, "imagePullSecrets: [ours]")
	store := object[appsv1.Deployment](t, r, "Deployment/shop-traces")
	pod := store.Spec.Template
	assert.Equal(t, "dapr:1", pod.Spec.Containers[0].Image)
	assert.Equal(t, []corev1.LocalObjectReference{{Name: "ours"}, {Name: "theirs"}}, pod.Spec.ImagePullSecrets)
	assert.Equal(t, object[corev1.Service](t, r, "Service/shop-traces").Name, pod.Labels[kubernetes.TraceStoreLabel])
	assert.Contains(t, pod.Spec.Containers[0].Ports, corev1.ContainerPort{Name: kubernetes.TraceStorePort, ContainerPort: 9412})

	awaited, err := labels.Parse(projectchart.Selector("shop"))
	require.NoError(t, err)
	assert.False(t, awaited.Matches(labels.Set(store.Labels)), "a deployment does not wait for the store")
	assert.False(t, awaited.Matches(labels.Set(pod.Labels)))

	rules := object[networkingv1.NetworkPolicy](t, r, "NetworkPolicy/shop-traces").Spec.Ingress
	require.Len(t, rules, 1)
	assert.Subset(t, r.pod(t, "orders").Labels, rules[0].From[0].PodSelector.MatchLabels)
}

func TestAChangedRuntimeRestartsNoApp(t *testing.T) {
	v := tracedShop(t, "{}")
	before := mustRender(t, v, "").pod(t, "orders")
	v.RuntimePullSecrets = []string{"login"}
	for _, image := range []string{"dapr:2", ""} {
		v.RuntimeImage = image
		assert.Equal(t, before, mustRender(t, v, "").pod(t, "orders"), image)
	}
}

func TestMistakesAboutTraces(t *testing.T) {
	for set, want := range map[string]string{
		"traces.collector=otel:4317":          "traces.collector: give a URL",
		"traces.samplingRate=10":              "traces.samplingRate: give a number from 0 to 1",
		"traces.resources.limits.memory=32Mi": "traces.resources: the limit of memory is below its request",
	} {
		_, err := render(t, tracedShop(t, "{}"), "shop", "", set)
		assert.ErrorContains(t, err, want)
	}
	v := tracedShop(t, "{}")
	v.Apps["shop-traces"] = projectchart.App{Build: "shop"}
	_, err := render(t, v, "shop", "")
	assert.ErrorContains(t, err, "the trace store has this name too")
}
