package operator

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	operatorv1 "github.com/dapr/dapr/pkg/proto/operator/v1"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi/kubeapitest"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// testCluster is a client of an API server for tests.
type testCluster struct {
	*cluster
	api *kubeapitest.Server
}

// startCluster starts an API server with these objects.
func startCluster(t *testing.T, objects ...any) *testCluster {
	t.Helper()
	api := kubeapitest.Start(t)
	for _, o := range objects {
		switch o := o.(type) {
		case *corev1.Secret:
			api.Add("/api/v1/namespaces/"+o.Namespace+"/secrets", o)
		case *corev1.Service:
			api.Add("/api/v1/namespaces/"+o.Namespace+"/services", o)
		case *corev1.Pod:
			api.Add("/api/v1/namespaces/"+o.Namespace+"/pods", o)
		case *unstructured.Unstructured:
			api.Add("/apis/"+o.GetAPIVersion()+"/namespaces/"+o.GetNamespace()+"/"+strings.ToLower(o.GetKind())+"s", o)
		default:
			require.Fail(t, "an object of an unknown kind", "%T", o)
		}
	}
	c, err := connect(api.Config(), "")
	require.NoError(t, err)
	return &testCluster{c, api}
}

// background runs a function until the test ends, or until stop is called. stop waits for its end.
func background(t *testing.T, run func(context.Context) error) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-done)
	})
	t.Cleanup(stop)
	return stop
}

// startResources returns resources after they have been read.
func startResources(t *testing.T, c *testCluster) *resources {
	t.Helper()
	r := newResources(c.cluster, telemetry.Discard())
	r.secrets.recent, r.listPause = 0, 0 // the tests on virtual time have the real values
	complete := make(chan struct{})
	background(t, func(ctx context.Context) error {
		return r.run(ctx, func(missing string) {
			if missing == "" {
				close(complete)
			}
		})
	})
	select {
	case <-complete:
	case <-time.After(patience):
		require.Fail(t, "the resources were not read")
	}
	return r
}

func startServices(t *testing.T, c *testCluster, o options, log *slog.Logger) (stop func()) {
	t.Helper()
	return background(t, func(ctx context.Context) error {
		newServices(c.cluster, o, log, newServiceMetrics(telemetry.NewMetrics(""))).run(ctx)
		return nil
	})
}

const patience = time.Minute

func object(t *testing.T, text string) *unstructured.Unstructured {
	t.Helper()
	u := &unstructured.Unstructured{}
	require.NoError(t, u.UnmarshalJSON([]byte(text)))
	return u
}

func component(t *testing.T, namespace, name, more string) *unstructured.Unstructured {
	t.Helper()
	return object(t, `{"apiVersion":"dapr.io/v1alpha1","kind":"Component","metadata":{"namespace":"`+namespace+`","name":"`+name+`"}`+more+`}`)
}

func TestListByNamespaceAndScope(t *testing.T) {
	c := startCluster(t,
		&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "redis"}, Data: map[string][]byte{"password": []byte("hunter2")}},
		component(t, "shop", "all", `,"spec":{"type":"state.redis","metadata":[{"name":"p","secretKeyRef":{"name":"redis","key":"password"}},{"name":"q","secretKeyRef":{"name":"none"}},{"name":"r","value":"plain","secretKeyRef":{"name":"redis","key":"password"}}]}`),
		component(t, "shop", "mine", `,"spec":{"type":"state.redis"},"scopes":["orders"]`),
		component(t, "shop", "theirs", `,"spec":{"type":"state.redis"},"scopes":["other"]`),
		component(t, "shop", "vault", `,"spec":{"metadata":[{"name":"p","secretKeyRef":{"name":"redis","key":"password"}}]},"auth":{"secretStore":"vault"}`),
		component(t, "elsewhere", "foreign", `,"spec":{"type":"state.redis"}`),
	)
	r := startResources(t, c)

	documents, err := r.list(t.Context(), components, caller{namespace: "shop", appID: "orders"})
	require.NoError(t, err)
	found := map[string]string{}
	for _, d := range documents {
		found[object(t, string(d)).GetName()] = string(d)
	}
	require.Len(t, found, 3)
	require.Contains(t, found["all"], `"secretKeyRef":{"key":"password","name":"redis"},"value":"aHVudGVyMg=="`)
	require.Contains(t, found["all"], `{"name":"q","secretKeyRef":{"name":"none"}}`, "what is missing is left to the sidecar to say")
	require.Contains(t, found["all"], `{"name":"r","value":"plain"}`, "a value overrides the reference")
	require.Contains(t, found, "mine")
	require.NotContains(t, found["vault"], "aHVudGVyMg==", "another store's secrets are the sidecar's to read")
}

// Sidecars export traces before they could read a secret themselves.
func TestSecretsOfAConfiguration(t *testing.T) {
	r := startResources(t, startCluster(t, configuredPod("orders-1", "orders", "tracing"),
		&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "collector"}, Data: map[string][]byte{"token": []byte("hunter2")}},
		object(t, `{"apiVersion":"dapr.io/v1alpha1","kind":"Configuration","metadata":{"namespace":"shop","name":"tracing"},
			"spec":{"tracing":{"otel":{"headers":[{"name":"x-key","secretKeyRef":{"name":"collector","key":"token"}}]}}}}`)))
	document, err := r.get(t.Context(), configurations, caller{namespace: "shop", appID: "orders"}, "tracing")
	require.NoError(t, err)
	require.Contains(t, string(document), `"value":"aHVudGVyMg=="`)
}

func TestSecretsOfAnMCPServer(t *testing.T) {
	r := startResources(t, startCluster(t,
		&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "key"}, Data: map[string][]byte{"key": []byte("hunter2")}}))
	const header = `"headers":[{"name":"x-key","secretKeyRef":{"name":"key"}}]`
	for endpoint, want := range map[string]int{
		`"streamableHTTP":{` + header + `}`:                                        1,
		`"sse":{` + header + `,"auth":{"oauth2":{"secretKeyRef":{"name":"key"}}}}`: 1,
		`"sse":{` + header + `,"auth":{"secretStore":"vault"}}`:                    0,
		`"stdio":{"env":[{"name":"KEY","secretKeyRef":{"name":"key"}}]}`:           0,
	} {
		document, err := r.encode(t.Context(), mcpServers, object(t,
			`{"apiVersion":"dapr.io/v1alpha1","kind":"MCPServer","metadata":{"namespace":"shop","name":"tools"},"spec":{"endpoint":{`+endpoint+`}}}`), time.Now())
		require.NoError(t, err)
		require.Equal(t, want, strings.Count(string(document), `"value":"aHVudGVyMg=="`), endpoint)
	}
}

func TestUnreadableSecrets(t *testing.T) {
	c := startCluster(t)
	c.api.Answer(http.MethodGet, "/api/v1/namespaces/shop/secrets/closed", kubeapitest.Refuse(http.StatusForbidden, metav1.StatusReasonForbidden, "no rights"))
	c.api.Answer(http.MethodGet, "/api/v1/namespaces/shop/secrets", kubeapitest.Refuse(http.StatusForbidden, metav1.StatusReasonForbidden, "no rights to list"))
	var out lockedbuffer.Buffer
	r := newResources(c.cluster, telemetry.NewLogger(&out, telemetry.LogOptions{}))
	for _, name := range []string{"gone", "closed", ""} {
		_, err := r.encode(t.Context(), components, component(t, "shop", "store", `,"spec":{"metadata":[{"name":"p","secretKeyRef":{"name":"`+name+`","key":""}}]}`), time.Now())
		require.NoError(t, err)
	}
	require.Contains(t, out.String(), `Component shop/store refers to the Secret \"gone\", which does not exist in its namespace`)
	require.Contains(t, out.String(), `Component shop/store refers to the Secret \"closed\", which cannot be read`)
	require.Equal(t, 2, strings.Count(out.String(), "\n"), "an empty reference is ignored")

	c.api.Answer(http.MethodGet, "/api/v1/namespaces/shop/secrets/late", kubeapitest.Refuse(http.StatusInternalServerError, metav1.StatusReasonInternalError, "busy"))
	_, err := r.encode(t.Context(), components, component(t, "shop", "store", `,"spec":{"metadata":[{"name":"p","secretKeyRef":{"name":"late"}}]}`), time.Now())
	require.ErrorContains(t, err, `read the Secret "late" of Component shop/store: busy`, "a component without its secret could not be opened")
}

// Helm does not upgrade CustomResourceDefinitions, so a cluster may not know the newest kinds.
func TestUnknownKind(t *testing.T) {
	c := startCluster(t, component(t, "shop", "store", ""))
	const servers = "/apis/dapr.io/v1alpha1/mcpservers"
	c.api.Answer(http.MethodGet, servers, kubeapitest.Refuse(http.StatusNotFound, "NotFound", "the server could not find the requested resource"))
	r := startResources(t, c)
	who := caller{namespace: "shop", appID: "orders"}
	for plural, want := range map[string]int{components: 1, mcpServers: 0} {
		documents, err := r.list(t.Context(), plural, who)
		require.NoError(t, err)
		require.Len(t, documents, want)
	}

	created, begun := make(chan string, 1), make(chan struct{})
	stop := background(t, func(ctx context.Context) error {
		return r.follow(ctx, mcpServers, who, func() error {
			close(begun)
			return nil
		}, func(d []byte, _ operatorv1.ResourceEventType) error {
			created <- object(t, string(d)).GetName()
			return nil
		})
	})
	<-begun
	c.api.Add("/apis/dapr.io/v1alpha1/namespaces/shop/mcpservers", object(t, `{"apiVersion":"dapr.io/v1alpha1","kind":"MCPServer","metadata":{"name":"tools"}}`))
	c.api.Answer(http.MethodGet, servers, nil)
	require.Equal(t, "tools", <-created)
	stop()
}

func TestFollowChangesInScope(t *testing.T) {
	c := startCluster(t)
	r := startResources(t, c)
	type told struct {
		name string
		typ  operatorv1.ResourceEventType
	}
	events := make(chan told, 16)
	ctx := t.Context()
	begun := make(chan struct{})
	stop := background(t, func(ctx context.Context) error {
		return r.follow(ctx, components, caller{namespace: "shop", appID: "orders"}, func() error {
			close(begun)
			return nil
		}, func(d []byte, typ operatorv1.ResourceEventType) error {
			events <- told{object(t, string(d)).GetName(), typ}
			return nil
		})
	})
	<-begun

	client := c.resources(components)
	_, err := client.Create(ctx, "elsewhere", component(t, "elsewhere", "foreign", ""))
	require.NoError(t, err)
	_, err = client.Create(ctx, "shop", component(t, "shop", "store", `,"spec":{"type":"state.redis"}`))
	require.NoError(t, err)
	require.Equal(t, told{"store", operatorv1.ResourceEventType_CREATED}, <-events)
	_, err = client.Update(ctx, "shop", "store", component(t, "shop", "store", `,"spec":{"type":"state.redis","version":"v1"}`))
	require.NoError(t, err)
	require.Equal(t, told{"store", operatorv1.ResourceEventType_UPDATED}, <-events)
	_, err = client.Update(ctx, "shop", "store", component(t, "shop", "store", `,"spec":{"type":"state.redis","version":"v1"},"scopes":["other"]`))
	require.NoError(t, err)
	require.Equal(t, told{"store", operatorv1.ResourceEventType_DELETED}, <-events, "out of scope is gone")
	stop()
}

func deployment(t *testing.T, annotations string) *unstructured.Unstructured {
	t.Helper()
	return object(t, `{"apiVersion":"apps/v1","kind":"Deployment","metadata":{"namespace":"shop","name":"node","uid":"u1"},
		"spec":{"selector":{"matchLabels":{"app":"node"}},"template":{"metadata":{"annotations":{`+annotations+`}}}}}`)
}

func TestServicesFollowTheWorkloads(t *testing.T) {
	c := startCluster(t, deployment(t, `"dapr.io/enabled":"true","dapr.io/id":"nodeapp","dapr.io/metrics-port":"9091","dapr.io/sidecar-svc-annotations":"team=shop"`))
	ctx := t.Context()
	stop := startServices(t, c, options{}, telemetry.Discard())

	var svc *corev1.Service
	require.Eventually(t, func() bool {
		var err error
		svc, err = c.services.Get(ctx, "shop", "nodeapp-dapr")
		return err == nil
	}, patience, 5*time.Millisecond)
	require.Equal(t, "None", svc.Spec.ClusterIP)
	require.Equal(t, map[string]string{"app": "node", "dapr.io/sidecar-injected": "true"}, svc.Spec.Selector, "not that of the app's own Service")
	require.Equal(t, map[string]string{
		"dapr.io/app-id": "nodeapp", "prometheus.io/probe": "true", "prometheus.io/scrape": "true", "prometheus.io/path": "/",
		"prometheus.io/port": "9091", "team": "shop",
	}, svc.Annotations)
	require.Equal(t, "u1", string(svc.OwnerReferences[0].UID))
	ports := map[string][2]int32{}
	for _, port := range svc.Spec.Ports {
		ports[port.Name] = [2]int32{port.Port, port.TargetPort.IntVal}
	}
	require.Equal(t, map[string][2]int32{"dapr-http": {80, 3500}, "dapr-grpc": {50001, 50001}, "dapr-internal": {50002, 50002}, "dapr-metrics": {9091, 9091}}, ports)

	// The operator restores a Service that somebody changed.
	svc.Spec.Ports = svc.Spec.Ports[:1]
	svc.Annotations["mine"] = "kept"
	_, err := c.services.Update(ctx, "shop", "nodeapp-dapr", svc)
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		svc, err := c.services.Get(ctx, "shop", "nodeapp-dapr")
		return err == nil && len(svc.Spec.Ports) == 4 && svc.Annotations["mine"] == "kept"
	}, patience, 5*time.Millisecond)
	require.NoError(t, c.services.Delete(ctx, "shop", "nodeapp-dapr"))
	require.Eventually(t, func() bool {
		_, err := c.services.Get(ctx, "shop", "nodeapp-dapr")
		return err == nil
	}, patience, 5*time.Millisecond)

	workloads := kubeapi.Of[unstructured.Unstructured](c.client, "apps", "v1", "deployments")
	_, err = workloads.Update(ctx, "shop", "node", deployment(t, `"dapr.io/enabled":"true","dapr.io/app-id":"renamed"`))
	require.NoError(t, err)
	names := func() string {
		list, err := c.services.List(ctx, "shop", metav1.ListOptions{})
		if err != nil {
			return err.Error()
		}
		var names []string
		for i := range list.Items {
			names = append(names, list.Items[i].Name)
		}
		return strings.Join(names, " ")
	}
	require.Eventually(t, func() bool { return names() == "renamed-dapr" }, patience, 5*time.Millisecond)
	_, err = workloads.Update(ctx, "shop", "node", deployment(t, `"dapr.io/enabled":"false"`))
	require.NoError(t, err)
	require.Eventually(t, func() bool { return names() == "" }, patience, 5*time.Millisecond)
	stop()
}

// Every kind of workload gets its Service, also if another kind does not exist in the cluster.
func TestServicesOfEveryKindOfWorkload(t *testing.T) {
	of := func(group, kind, id string) *unstructured.Unstructured {
		return object(t, `{"apiVersion":"`+group+`","kind":"`+kind+`","metadata":{"namespace":"shop","name":"`+id+`","uid":"`+id+`-uid"},
			"spec":{"selector":{"matchLabels":{"app":"`+id+`"}},"template":{"metadata":{"annotations":{"dapr.io/enabled":"true","dapr.io/app-id":"`+id+`"}}}}}`)
	}
	c := startCluster(t, of("apps/v1", "Deployment", "node"), of("apps/v1", "StatefulSet", "store"), of("argoproj.io/v1alpha1", "Rollout", "shop"))
	const rollouts = "/apis/argoproj.io/v1alpha1/rollouts"
	c.api.Answer(http.MethodGet, rollouts, kubeapitest.Refuse(http.StatusNotFound, "NotFound", "the server could not find the requested resource"))
	startServices(t, c, options{rollouts: true}, telemetry.Discard())
	has := func(id, kind string) {
		t.Helper()
		require.Eventually(t, func() bool {
			svc, err := c.services.Get(t.Context(), "shop", id+"-dapr")
			return err == nil && svc.OwnerReferences[0].Kind == kind && string(svc.OwnerReferences[0].UID) == id+"-uid" && svc.Spec.Selector["app"] == id
		}, patience, 10*time.Millisecond)
	}
	has("node", "Deployment")
	has("store", "StatefulSet")
	c.api.Answer(http.MethodGet, rollouts, nil)
	has("shop", "Rollout")
}

func TestNoSidecarDropsOutOfItsService(t *testing.T) {
	const enabled = `"dapr.io/enabled":"true","dapr.io/app-id":"nodeapp"`
	old := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "old", Labels: map[string]string{"app": "node"}},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "app"}, {Name: "daprd"}}},
	}
	c := startCluster(t, old, deployment(t, enabled))
	startServices(t, c, options{}, telemetry.Discard())
	selects := func(labels int, why string) {
		t.Helper()
		require.Eventually(t, func() bool {
			svc, err := c.services.Get(t.Context(), "shop", "nodeapp-dapr")
			return err == nil && len(svc.Spec.Selector) == labels
		}, patience, 5*time.Millisecond, why)
	}
	change := func(value any, path ...string) {
		t.Helper()
		changed := deployment(t, enabled)
		require.NoError(t, unstructured.SetNestedField(changed.Object, value, path...))
		_, err := kubeapi.Of[unstructured.Unstructured](c.client, "apps", "v1", "deployments").Update(t.Context(), "shop", "node", changed)
		require.NoError(t, err)
	}
	selects(1, "an old injector has not labelled the pod")

	require.NoError(t, c.pods.Delete(t.Context(), "shop", "old"))
	change(int64(1), "status", "updatedReplicas")
	selects(2, "the pod has been replaced")

	change([]any{map[string]any{"name": "daprd"}}, "spec", "template", "spec", "containers")
	selects(1, "nobody labels a pod whose sidecar was written by hand")
}

func TestForeignServiceIsNotChanged(t *testing.T) {
	c := startCluster(t,
		&corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "nodeapp-dapr"}},
		deployment(t, `"dapr.io/enabled":"true","dapr.io/app-id":"nodeapp"`),
	)
	var out lockedbuffer.Buffer
	startServices(t, c, options{}, telemetry.NewLogger(&out, telemetry.LogOptions{}))
	require.Eventually(t, func() bool {
		return strings.Contains(out.String(), "belongs to something else; give the app another dapr.io/app-id")
	}, patience, 5*time.Millisecond)
	svc, err := c.services.Get(t.Context(), "shop", "nodeapp-dapr")
	require.NoError(t, err)
	require.Empty(t, svc.Spec.Ports)
}

func TestDeploymentTakesTheServiceOfAHolder(t *testing.T) {
	holder := map[string]string{"dapr.io/join-holder": "nodeapp"}
	c := startCluster(t,
		&corev1.Service{
			ObjectMeta: metav1.ObjectMeta{
				Namespace: "shop", Name: "nodeapp-dapr", Labels: holder,
				OwnerReferences: []metav1.OwnerReference{{APIVersion: "batch/v1", Kind: "Job", Name: "nodeapp-join", UID: "job"}},
			},
			Spec: corev1.ServiceSpec{Selector: holder},
		},
		deployment(t, `"dapr.io/enabled":"true","dapr.io/app-id":"nodeapp"`),
	)
	startServices(t, c, options{}, telemetry.Discard())
	var svc *corev1.Service
	require.Eventually(t, func() bool {
		var err error
		svc, err = c.services.Get(t.Context(), "shop", "nodeapp-dapr")
		return err == nil && svc.OwnerReferences[0].Kind == "Deployment"
	}, patience, 5*time.Millisecond)
	require.Len(t, svc.OwnerReferences, 1)
	require.Equal(t, map[string]string{"dapr.io/enabled": "true"}, svc.Labels)
	require.NotContains(t, svc.Spec.Selector, "dapr.io/join-holder")
}

func TestWatchdogDeletesPodsWithoutSidecar(t *testing.T) {
	controlled := []metav1.OwnerReference{{Kind: "ReplicaSet", Name: "rs", UID: "1", Controller: new(true)}}
	pod := func(name string, owners []metav1.OwnerReference, annotation string, containers ...string) *corev1.Pod {
		p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, OwnerReferences: owners, Annotations: map[string]string{"dapr.io/enabled": annotation}}}
		for _, c := range containers {
			p.Spec.Containers = append(p.Spec.Containers, corev1.Container{Name: c})
		}
		return p
	}
	finished := pod("finished", controlled, "true", "app")
	finished.Status.Phase = corev1.PodSucceeded
	windows := pod("windows", controlled, "true", "app")
	windows.Spec.OS = &corev1.PodOS{Name: corev1.Windows}
	c := startCluster(t,
		windows,
		pod("missed", controlled, "true", "app"),
		pod("fine", controlled, "true", "app", "daprd"),
		pod("plain", controlled, "false", "app"),
		pod("alone", nil, "true", "app"),
		finished,
		object(t, `{"apiVersion":"apps/v1","kind":"Deployment","metadata":{"namespace":"dapr-system","name":"dapr-sidecar-injector"},"status":{"availableReplicas":1}}`),
	)
	w := newWatchdog(c.cluster, options{namespace: "dapr-system", restartsPerMin: 60000}, telemetry.Discard())
	checked, err := w.check(t.Context())
	require.NoError(t, err)
	require.True(t, checked)
	pods, err := c.pods.List(t.Context(), "shop", metav1.ListOptions{})
	require.NoError(t, err)
	var names []string
	for i := range pods.Items {
		names = append(names, pods.Items[i].Name)
	}
	require.ElementsMatch(t, []string{"fine", "plain", "alone", "finished", "windows"}, names)
}

// The webhook's selectors exclude some pods. Deleting their replacements would never end.
func TestWatchdogDeletesNoReplacements(t *testing.T) {
	pod := func(name string, created time.Time) *corev1.Pod {
		return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			Namespace: "shop", Name: name, Annotations: map[string]string{"dapr.io/enabled": "true"}, CreationTimestamp: metav1.NewTime(created),
			OwnerReferences: []metav1.OwnerReference{{Kind: "ReplicaSet", Name: "rs", UID: "1", Controller: new(true)}},
		}, Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "app"}}}}
	}
	c := startCluster(t, pod("first", time.Now().Add(-time.Hour)), pod("second", time.Now().Add(-time.Hour)),
		object(t, `{"apiVersion":"apps/v1","kind":"Deployment","metadata":{"namespace":"dapr-system","name":"dapr-sidecar-injector"},"status":{"availableReplicas":1}}`))
	w := newWatchdog(c.cluster, options{namespace: "dapr-system", restartsPerMin: 60000}, telemetry.Discard())
	_, err := w.check(t.Context())
	require.NoError(t, err)
	c.api.Add("/api/v1/namespaces/shop/pods", pod("replacement", time.Now().Truncate(time.Second)))
	_, err = w.check(t.Context())
	require.NoError(t, err)
	pods, err := c.pods.List(t.Context(), "shop", metav1.ListOptions{})
	require.NoError(t, err)
	require.Len(t, pods.Items, 1)
	require.Equal(t, "replacement", pods.Items[0].Name)
}

// An injector that is ready may not be reachable yet, so the first replacement can miss its sidecar too.
func TestWatchdogRetriesWithBackoff(t *testing.T) {
	w := newWatchdog(nil, options{}, telemetry.Discard())
	start := time.Now().Truncate(time.Second)
	created := start.Add(-time.Hour)
	var deleted []int
	for second := range 100 {
		if now := start.Add(time.Duration(second) * time.Second); w.mayReplace("1", created, now) {
			deleted = append(deleted, second)
			created = now
		}
	}
	require.Equal(t, []int{0, 11, 32, 73}, deleted)
}

// "once" means one complete check, so the watchdog waits for the injector first.
func TestWatchdogWaitsForTheInjector(t *testing.T) {
	c := startCluster(t, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
		Namespace: "shop", Name: "missed", Annotations: map[string]string{"dapr.io/enabled": "true"},
		OwnerReferences: []metav1.OwnerReference{{Kind: "ReplicaSet", Name: "rs", UID: "1", Controller: new(true)}},
	}, Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "app"}}}})
	w := newWatchdog(c.cluster, options{namespace: "dapr-system", watchOnce: true, restartsPerMin: 60000}, telemetry.Discard())
	checked, err := w.check(t.Context())
	require.NoError(t, err)
	require.False(t, checked)

	background(t, func(ctx context.Context) error {
		w.run(ctx)
		return nil
	})
	c.api.Add("/apis/apps/v1/namespaces/dapr-system/deployments", object(t,
		`{"apiVersion":"apps/v1","kind":"Deployment","metadata":{"name":"dapr-sidecar-injector"},"status":{"availableReplicas":1}}`))
	require.Eventually(t, func() bool {
		_, err := c.pods.Get(t.Context(), "shop", "missed")
		return apierrors.IsNotFound(err)
	}, patience, 10*time.Millisecond)
}

func TestConvertSubscriptions(t *testing.T) {
	v2 := `{"apiVersion":"dapr.io/v2alpha1","kind":"Subscription","metadata":{"name":"s"},"spec":{"topic":"t","pubsubname":"p","routes":{"default":"/d","rules":[{"match":"event.type == \"x\"","path":"/x"}]}}}`
	v1, err := convertObject([]byte(v2), subscriptionV1)
	require.NoError(t, err)
	require.Contains(t, string(v1), `"route":"/d"`)
	back, err := convertObject(v1, subscriptionV2)
	require.NoError(t, err)
	require.JSONEq(t, strings.Replace(v2, `"name":"s"`, `"annotations":{},"name":"s"`, 1), strings.Replace(string(back), `"metadata":{"name":"s"}`, `"metadata":{"annotations":{},"name":"s"}`, 1))

	body := `{"apiVersion":"apiextensions.k8s.io/v1","kind":"ConversionReview","request":{"uid":"7","desiredAPIVersion":"dapr.io/v3","objects":[` + v2 + `]}}`
	rec := httptest.NewRecorder()
	convert(rec, httptest.NewRequest(http.MethodPost, "/convert", strings.NewReader(body)))
	require.Contains(t, rec.Body.String(), `"uid":"7"`)
	require.Contains(t, rec.Body.String(), "cannot be converted from dapr.io/v2alpha1 to dapr.io/v3")
}

func TestParseInterval(t *testing.T) {
	for in, want := range map[string]options{"0": {}, "once": {watchOnce: true}, "10s": {watchInterval: 10 * time.Second}} {
		var o options
		require.NoError(t, o.parseInterval(in))
		require.Equal(t, want, o)
	}
	require.EqualError(t, new(options).parseInterval("10ms"), `--watch-interval "10ms": use a duration of at least 1s, once, or 0 for never`)
}
