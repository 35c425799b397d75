package projectchart_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// release has the YAML of each rendered object by KIND/NAME.
type release map[string]string

func render(t *testing.T, generated projectchart.Values, namespace, file string, set ...string) (release, error) {
	t.Helper()
	values, err := merge(generated, file, set...)
	if err != nil {
		return nil, err
	}
	tree, err := values.Tree()
	require.NoError(t, err)
	chart, err := projectchart.Load()
	require.NoError(t, err)
	rendered, err := chart.Template(t.Context(), helm.Target{Release: "shop", Namespace: namespace}, tree)
	if err != nil {
		return nil, err
	}
	r := release{}
	for text := range strings.SplitSeq(rendered.Manifest, "\n---\n") {
		var head metav1.PartialObjectMetadata
		require.NoError(t, yaml.Unmarshal([]byte(text), &head))
		r[head.Kind+"/"+head.Name] = text
	}
	return r, nil
}

func mustRender(t *testing.T, generated projectchart.Values, file string, set ...string) release {
	t.Helper()
	r, err := render(t, generated, "shop", file, set...)
	require.NoError(t, err)
	return r
}

// object fails on a field that Kubernetes does not know, or that is repeated.
func object[T any](t *testing.T, r release, name string) (o T) {
	t.Helper()
	require.Contains(t, r, name)
	require.NoError(t, yaml.UnmarshalStrict([]byte(r[name]), &o))
	return o
}

func (r release) pod(t *testing.T, appID string) corev1.PodTemplateSpec {
	t.Helper()
	return object[appsv1.Deployment](t, r, "Deployment/"+appID).Spec.Template
}

// settings returns the literal settings of a Component.
func (r release) settings(t *testing.T, name string) map[string]string {
	t.Helper()
	var c struct {
		Spec struct {
			Metadata []struct{ Name, Value string }
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(r["Component/"+name]), &c))
	all := map[string]string{}
	for _, setting := range c.Spec.Metadata {
		require.NotContains(t, all, setting.Name)
		all[setting.Name] = setting.Value
	}
	return all
}

func variable(pod corev1.PodTemplateSpec, name string) corev1.EnvVar {
	for _, v := range pod.Spec.Containers[0].Env {
		if v.Name == name {
			return v
		}
	}
	return corev1.EnvVar{}
}

func unescape(text string) string { return strings.ReplaceAll(text, "$$", "$") }

func TestTheAppsHealthDecidesItsProbes(t *testing.T) {
	const ask = "/v1.0/healthz?only=app"
	r := mustRender(t, shop(), "apps: {orders: {annotations: {dapr.io/enable-app-health-check: Yes}, livenessProbe: {failureThreshold: 30}}}")
	checked := r.pod(t, "orders").Spec.Containers[0]
	for _, probe := range []*corev1.Probe{checked.StartupProbe, checked.ReadinessProbe, checked.LivenessProbe} {
		require.NotNil(t, probe)
		assert.Equal(t, ask, probe.HTTPGet.Path)
		assert.Equal(t, 3501, probe.HTTPGet.Port.IntValue())
	}
	assert.EqualValues(t, 30, checked.LivenessProbe.FailureThreshold)
	assert.Zero(t, checked.ReadinessProbe.FailureThreshold)

	unchecked := r.pod(t, "worker").Spec.Containers[0]
	assert.Equal(t, ask, unchecked.ReadinessProbe.HTTPGet.Path)
	assert.NotNil(t, unchecked.StartupProbe.TCPSocket)
	assert.Nil(t, unchecked.LivenessProbe)

	served := mustRender(t, shop(), "apps: {orders: {service: ClusterIP}}").pod(t, "orders").Spec.Containers[0]
	assert.Equal(t, shop().Apps["orders"].Port, served.StartupProbe.TCPSocket.Port.IntValue())

	own := mustRender(t, shop(), "defaults: {livenessProbe: {tcpSocket: {port: 8080}}}").pod(t, "orders")
	assert.Nil(t, own.Spec.Containers[0].LivenessProbe.HTTPGet)
	assert.Equal(t, 8080, own.Spec.Containers[0].LivenessProbe.TCPSocket.Port.IntValue())
	assert.Equal(t, "0.0.0.0", variable(own, "APP_HOST").Value, "the kubelet calls the pod's address")
}

func TestAnAppAndItsSidecarShareAToken(t *testing.T) {
	for file, secret := range map[string]string{"": "shop-passwords", "defaults: {annotations: {dapr.io/app-token-secret: mine}}": "mine"} {
		pod := mustRender(t, shop(), file).pod(t, "orders")
		assert.Equal(t, secret, pod.Annotations["dapr.io/app-token-secret"])
		source := variable(pod, projectchart.AppToken.Variable).ValueFrom
		require.NotNil(t, source)
		assert.Equal(t, secret, source.SecretKeyRef.Name)
		assert.Equal(t, projectchart.AppToken.Key, source.SecretKeyRef.Key)
	}
}

func TestAnAppGetsTheTokenThatItsSidecarRequires(t *testing.T) {
	assert.Nil(t, variable(mustRender(t, shop(), "").pod(t, "worker"), "DAPR_API_TOKEN").ValueFrom)
	pod := mustRender(t, shop(), "defaults: {annotations: {dapr.io/api-token-secret: mine}}").pod(t, "worker")
	source := variable(pod, "DAPR_API_TOKEN").ValueFrom
	require.NotNil(t, source)
	assert.Equal(t, "mine", source.SecretKeyRef.Name)
}

func TestOtherNamespacesReachOnlyThePortsThatAreMeantForThem(t *testing.T) {
	r := mustRender(t, shop(), "apps: {orders: {service: LoadBalancer, serviceAnnotations: {scheme: public}, annotations: {dapr.io/metrics-port: 9091}}}")
	for id, want := range map[string][]int{"orders": {9091, 50002, 8080}, "worker": {9090, 50002}} {
		policy := object[networkingv1.NetworkPolicy](t, r, "NetworkPolicy/shop-app-"+id).Spec
		assert.Subset(t, r.pod(t, id).Labels, policy.PodSelector.MatchLabels)
		require.Len(t, policy.Ingress, 2)
		assert.Equal(t, []networkingv1.NetworkPolicyPeer{{PodSelector: &metav1.LabelSelector{}}}, policy.Ingress[0].From)
		var open []int
		for _, port := range policy.Ingress[1].Ports {
			open = append(open, port.Port.IntValue())
		}
		assert.Equal(t, want, open)
	}
	assert.Equal(t, map[string]string{"scheme": "public"}, object[corev1.Service](t, r, "Service/orders").Annotations)
	assert.NotContains(t, mustRender(t, shop(), "networkPolicy: false"), "NetworkPolicy/shop-app-orders")
}

func TestSidecarsAreNotTheSuperuser(t *testing.T) {
	r := mustRender(t, shop(), "")
	assert.Subset(t, r.settings(t, "statestore"), map[string]string{"user": "dapr", "database": "postgres"})
	assert.Contains(t, r.pod(t, "orders").Annotations["dapr.io/env-from-secret"], "PROJECT_POSTGRES=shop-passwords:"+projectchart.OwnerPassword.Key+",")
	assert.NotContains(t, r["Deployment/orders"], `"key":"postgres"`)

	server := object[appsv1.StatefulSet](t, r, "StatefulSet/shop-postgres").Spec.Template
	assert.Equal(t, []string{"sh", "-c", projectchart.OwnerScript}, server.Spec.Containers[0].StartupProbe.Exec.Command)
	assert.NotRegexp(t, `\$[$(]`, projectchart.OwnerScript, "the kubelet would expand it")
	for _, password := range []projectchart.Password{projectchart.SuperuserPassword, projectchart.OwnerPassword} {
		assert.Equal(t, password.Key, variable(server, password.Variable).ValueFrom.SecretKeyRef.Key)
	}
}

func TestStrictClustersAcceptTheServersImages(t *testing.T) {
	r := mustRender(t, shop(), "")
	waiting := r.pod(t, "orders").Spec.InitContainers
	require.Len(t, waiting, 2)
	for _, c := range waiting {
		assert.Regexp(t, `^docker\.io/library/`, c.Image)
		assert.Len(t, c.Resources.Limits, 2)
	}
	for _, name := range []string{"postgres", "redis"} {
		assert.NotNil(t, object[appsv1.StatefulSet](t, r, "StatefulSet/shop-"+name).Spec.Template.Spec.Containers[0].LivenessProbe)
	}
}

func TestNamespacesShareNoDataOnTheUsersServers(t *testing.T) {
	const own = "postgres: {connectionSecret: db}\nredis: {host: 'cache:6379'}\n"
	generated := shop()
	generated.Postgres.Components = append(generated.Postgres.Components,
		component("first", "state.postgresql", "v1"), component("docs", "search.postgresql", "v1", "TablePrefix", "app.docs_"), component("sql", "bindings.postgresql", "v1"))
	generated.Redis.Components = append(generated.Redis.Components, component("cache", "state.redis", "v1"))
	for _, c := range []struct{ namespace, file, component, setting, want string }{
		{"staging", "", "statestore", "tablePrefix", "dapr_statestore_"},
		{"staging", "", "cache", "keyPrefix", ""},
		{"staging", own, "statestore", "tablePrefix", "ne919a753_dapr_statestore_"},
		{"production", own, "statestore", "tablePrefix", "nab8e18ef_dapr_statestore_"},
		{"staging", own, "first", "tableName", "ne919a753_state"},
		{"staging", own, "docs", "tablePrefix", "app.ne919a753_docs_"},
		{"staging", own, "sql", "tablePrefix", ""},
		{"staging", own, "cache", "keyPrefix", "namespace"},
		{"staging", own + "---\nredis: {keyPrefixes: {pubsub: none}}", "pubsub", "consumerID", ""},
		{"staging", own, "pubsub", "consumerID", "{namespace}"},
		{"staging", own + "---\npostgres: {tablePrefixes: {statestore: old_}}", "statestore", "tablePrefix", "old_"},
		{"staging", own + "---\npostgres: {tablePrefixes: {first: ''}}", "first", "tableName", "state"},
		{"staging", own + "---\nredis: {keyPrefixes: {cache: appid}}", "cache", "keyPrefix", "appid"},
		{"staging", "postgres: {tablePrefixes: {statestore: old_}}", "statestore", "tablePrefix", "old_"},
	} {
		r, err := render(t, generated, c.namespace, c.file)
		require.NoError(t, err)
		assert.Equal(t, c.want, r.settings(t, c.component)[c.setting], c)
	}

	generated.Redis.Components = []projectchart.Object{component("actors", "state.redis", "v1", "actorStateStore", "true")}
	_, err := render(t, generated, "staging", own)
	assert.ErrorContains(t, err, "redis.keyPrefixes.actors=appid")
	mustRender(t, generated, own, "redis.keyPrefixes.actors=appid")

	generated.Redis.Components = append(generated.Redis.Components,
		component("shared", "state.redis", "v1", "keyPrefix", "name"), component("events", "pubsub.redis", "v1", "consumerID", "{appID}"))
	_, err = render(t, generated, "staging", own)
	assert.ErrorContains(t, err, "redis.keyPrefixes.shared=name")
	assert.ErrorContains(t, err, "redis.keyPrefixes.events=none")
	mustRender(t, generated, own, "redis.keyPrefixes.actors=appid,redis.keyPrefixes.shared=name,redis.keyPrefixes.events=none")
}

func TestAServiceCannotHaveTheNameOfAnother(t *testing.T) {
	for _, id := range []string{"shop-redis", "shop-postgres", "orders-dapr"} {
		generated := shop()
		generated.Apps[id] = projectchart.App{Build: "shop", Port: 8080}
		mustRender(t, generated, "")
		_, err := render(t, generated, "shop", "", "apps."+id+".service=ClusterIP")
		assert.ErrorContains(t, err, "give the app another ID")
	}
}

func TestEmptyValuesReplaceTheDefaults(t *testing.T) {
	const loose = "{securityContext: {runAsNonRoot: false, seccompProfile: null, capabilities: {drop: []}}, resources: {requests: {cpu: null}}, env: {REGION: ''}}"
	for _, file := range []string{"defaults: " + loose, "apps: {orders: " + loose + "}"} {
		pod := mustRender(t, shop(), file).pod(t, "orders")
		app := pod.Spec.Containers[0]
		assert.False(t, *app.SecurityContext.RunAsNonRoot, file)
		assert.Nil(t, app.SecurityContext.SeccompProfile, file)
		assert.Empty(t, app.SecurityContext.Capabilities.Drop, file)
		assert.NotContains(t, app.Resources.Requests, corev1.ResourceCPU, file)
		assert.Empty(t, variable(pod, "REGION").Value, file)
	}
}

func TestASidecarGetsTheVariablesOfItsComponents(t *testing.T) {
	generated := shop()
	orders := generated.Apps["orders"]
	orders.SidecarEnv = []string{"BANK_URL"}
	orders.SidecarSecrets = projectchart.Texts{"KEY": "keys"}
	generated.Apps["orders"] = orders
	annotations := mustRender(t, generated, "defaults: {env: {BANK_URL: real}, annotations: {dapr.io/env: A=1}}").pod(t, "orders").Annotations
	assert.Equal(t, "BANK_URL=real,DAPR_METRICS_ASK_SERVERS=true,A=1", annotations["dapr.io/env"])
	assert.Regexp(t, ":redis,KEY=keys:KEY$", annotations["dapr.io/env-from-secret"])
}
