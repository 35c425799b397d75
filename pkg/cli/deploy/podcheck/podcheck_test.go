package podcheck

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

const appPod = `
spec:
  serviceAccountName: real-account
  initContainers: [{name: daprd}]
  containers:
  - name: app
    command: [serve, --database, "10.1.2.3:5432"]
    env:
    - {name: APP_HOST, value: 0.0.0.0}
    - {name: DATABASE, value: "postgres://shop@10.1.2.3/shop"}
    - {name: KEY, valueFrom: {secretKeyRef: {name: real-keys, key: key}}}
    envFrom: [{secretRef: {name: real-variables}}]
    volumeMounts: [{name: files, mountPath: /files}, {name: token, mountPath: /token}]
  volumes:
  - {name: files, secret: {secretName: real-files}}
  - {name: token, projected: {sources: [{serviceAccountToken: {path: real-token}}]}}
`

func TestTheCheckGivesCodeNoWayToProduction(t *testing.T) {
	var whole corev1.Pod
	require.NoError(t, yaml.Unmarshal([]byte(appPod), &whole))
	pod := podOf(&whole, nil)
	require.NoError(t, isolate(pod, func(string) (map[string][]byte, error) {
		return map[string][]byte{"URL": []byte("postgres://shop:real-password@db/shop"), "TOKEN": []byte("real-secret"), "NEW_FLOW": []byte("true")}, nil
	}))
	text, err := json.Marshal(pod)
	require.NoError(t, err)
	assert.NotContains(t, string(text), "real-")
	assert.NotContains(t, string(text), "10.1.2.3")
	assert.Equal(t, corev1.DNSNone, pod.Spec.DNSPolicy)
	assert.Contains(t, pod.Labels, isolatedLabel)
	assert.Subset(t, Container(pod, "app").Env, []corev1.EnvVar{
		{Name: "APP_HOST", Value: "0.0.0.0"}, {Name: "NEW_FLOW", Value: "true"}, {Name: "URL", Value: "postgres://placeholder.invalid/placeholder"},
	})

	files := withPlaceholders(map[string][]byte{"secrets.json": []byte(`{"pay": {"key": "real", "pin": 123456789}, "port": 5432}`)})
	assert.JSONEq(t, `{"pay": {"key": "placeholder", "pin": "placeholder"}, "port": "5432"}`, string(files["secrets.json"]))
}

func TestFaults(t *testing.T) {
	missing := func(kind symptom.Kind, name string) func(*observation) {
		return func(o *observation) { o.replicas[0].Missing = []symptom.Subject{{Kind: kind, Name: name}} }
	}
	stalled := func(why string) func(*observation) {
		return func(o *observation) { o.stalled = []workflowapi.Instance{{Name: "Checkout", Stall: why}} }
	}
	working := func(name string) func(*observation) {
		return func(o *observation) { o.working = []workflowapi.Instance{{Name: name}} }
	}
	for _, c := range []struct {
		change  func(*observation)
		fault   string
		mayPass bool
	}{
		{change: missing(symptom.Component, "statestore")},
		{change: stalled("the card was declined")},
		{change: working("dapr.internal.mcp.shop.ListTools")},
		{change: missing(symptom.Activity, "Charge"), fault: "is asked for the activity Charge, which its worker has not registered"},
		{change: missing(symptom.Component, "ledger"), fault: "calls the component ledger, which the project does not give it"},
		{change: stalled("the workflow Checkout is not registered"), fault: "is asked for the workflow Checkout, which its worker has not registered"},
		{change: func(o *observation) { o.hasActorStore = false }, fault: `has a workflow worker, but no state store with "actorStateStore: true"`},
		{change: func(o *observation) { o.refusesService = true }, fault: "refuses the connections of its Service, so let it listen on 0.0.0.0, which is in APP_HOST"},
		{change: working("Checkout"), fault: "has unfinished workflows, but no worker", mayPass: true},
		{change: func(o *observation) { o.replicas[0].Components = nil }, fault: "has not loaded the component statestore", mayPass: true},
		{change: func(o *observation) { o.replicas[0].AppIsDown = true }, fault: "fails its health check, or has closed its port", mayPass: true},
	} {
		var healthy replica
		healthy.Workflows.ConnectedWorkers = 1
		healthy.Components = []struct{ Name, Type string }{{Name: "statestore"}}
		o := observation{appID: "orders", replicas: []replica{healthy}, hasActorStore: true}
		c.change(&o)
		var want []Fault
		if c.fault != "" {
			want = []Fault{{Text: "orders " + c.fault, MayPass: c.mayPass}}
		}
		assert.Equal(t, want, o.faults([]string{"statestore"}))
	}
}
