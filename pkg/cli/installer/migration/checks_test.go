package migration

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic/fake"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/resource"
)

func objects(t *testing.T, documents ...string) []*unstructured.Unstructured {
	t.Helper()
	all, err := kubernetes.DecodeObjects([]byte("---\n" + strings.Join(documents, "\n---\n")))
	require.NoError(t, err)
	return all
}

func ofDapr(kind, rest string) string {
	return "apiVersion: dapr.io/v1alpha1\nkind: " + kind + "\nmetadata: {name: x, namespace: shop}\n" + rest
}

func component(typ, settings string) string {
	return ofDapr("Component", "spec: {type: "+typ+", version: v1, metadata: ["+settings+"]}")
}

func TestResourcesThatBehaveOtherwise(t *testing.T) {
	const broker = "{name: url, value: 'tcp://broker'}"
	for _, c := range []struct{ resource, problem, warning string }{
		{resource: component("state.in-memory", "{name: keyPrefix, value: appId}")},
		{resource: component("state.in-memory", "{name: keyPrefix, value: Orders}"), problem: `Component shop/x: Dapr stores its keys with keyPrefix in lower case`},
		{resource: component("state.oracledatabase", ""), problem: "Component shop/x: spec.type: "},
		{resource: component("state.our-own", ""), warning: "pluggable"},
		{resource: component("pubsub.mqtt3", broker), problem: "set clientID"},
		{resource: component("pubsub.mqtt3", broker+", {name: clientID, secretKeyRef: {name: id}}")},
		{resource: component("state.in-memory", "{name: outboxPublishTopic, value: t}, {name: outboxPublishPubsub, value: p}"), warning: "Dapr's outbox"},
		{resource: component("state.in-memory", "{name: primaryEncryptionKey, secretKeyRef: {name: key}}"), warning: "JSON quotes"},
		{resource: component("state.in-memory", "{name: keyPrefx, value: x}"), warning: "keyPrefix"},
		{resource: ofDapr("Configuration", "spec: {httpPipeline: {handlers: [{name: h, type: middleware.http.uppercase, selector: {fields: [{field: a, value: b}]}}]}}"), problem: "selector"},
		{resource: ofDapr("Configuration", "spec: {nameResolution: {component: aws.cloudmap}}"), problem: `"aws.cloudmap"`},
		{resource: ofDapr("Configuration", "spec: {nameResolution: {component: kubernetes, configuration: {template: '{{ .ID }}:{{.Port}}'}}}")},
		{resource: ofDapr("Configuration", "spec: {nameResolution: {component: kubernetes, configuration: {template: '{{.Data.region}}'}}}"), problem: "may use only"},
		{resource: ofDapr("Configuration", "spec: {accessControl: {defaultActon: deny}}"), problem: "defaultAction"},
	} {
		var f Findings
		checkResources(objects(t, c.resource), &f)
		for want, got := range map[*string][]string{&c.problem: f.Problems, &c.warning: f.Warnings} {
			require.Equal(t, *want == "", len(got) == 0, "%s\n%q", c.resource, got)
			require.Contains(t, strings.Join(got, "\n"), *want, c.resource)
		}
	}
}

func TestMiddlewareThatDaprSkips(t *testing.T) {
	upper := component("middleware.http.uppercase", "")
	scoped := upper + "\nscopes: [gateway]"
	for name, c := range map[string]struct {
		pipeline, middleware, port, protocol string
		problems, warnings                   int
	}{
		"present":           {pipeline: "httpPipeline", middleware: upper},
		"out of scope":      {pipeline: "httpPipeline", middleware: scoped, problems: 1},
		"another type":      {pipeline: "httpPipeline", middleware: component("middleware.http.ratelimit", ""), problems: 1},
		"another namespace": {pipeline: "httpPipeline", middleware: strings.Replace(upper, "shop", "bank", 1), problems: 1},
		"an HTTP app":       {pipeline: "appHttpPipeline", middleware: scoped, port: "80", problems: 1},
		"a gRPC app":        {pipeline: "appHttpPipeline", middleware: scoped, port: "80", protocol: "grpc"},
		"a gRPC app's API":  {pipeline: "httpPipeline", middleware: scoped, port: "80", protocol: "grpc", warnings: 1},
		"no port":           {pipeline: "appHttpPipeline", middleware: scoped},
	} {
		configuration := ofDapr("Configuration", "spec: {"+c.pipeline+": {handlers: [{name: x, type: middleware.http.uppercase}]}}")
		resources := checkResources(objects(t, configuration, c.middleware), new(Findings))
		app := App{Namespace: "shop", ID: "cart", annotations: map[string]string{"dapr.io/config": "x", "dapr.io/app-port": c.port, "dapr.io/app-protocol": c.protocol}}
		var f Findings
		checkMiddleware([]App{app, app}, resources, &f)
		require.Len(t, f.Problems, c.problems, name)
		require.Len(t, f.Warnings, c.warnings, name)
	}
}

func TestOnlyHostsOfActorsAreWarnedOfAPlus(t *testing.T) {
	var f Findings
	web := App{Namespace: "shop", ID: "web"}
	checkActorIDs([]App{web}, &f)
	require.Empty(t, f.Warnings)
	checkActorIDs([]App{web, {Namespace: "shop", ID: "phones", Actors: true}}, &f)
	require.Len(t, f.Warnings, 1)
	require.Contains(t, f.Warnings[0], `actors of shop/phones: Dapr reads "+"`)
}

func TestHowAppsMove(t *testing.T) {
	store := component("state.in-memory", "{name: actorStateStore, value: 'true'}")
	outbox := component("state.in-memory", "{name: outboxInternalTopic, value: t}")
	for name, c := range map[string]struct {
		app        App
		resource   string
		silent     bool
		unrollable string
		want       Move
		problem    string
	}{
		"plain":                   {app: App{Ready: true}, resource: store, want: Roll},
		"workflows":               {app: App{Ready: true, Workflows: true}, resource: store, unrollable: "paused", want: Stop},
		"silent, with actors":     {app: App{Ready: true}, resource: store, silent: true, want: Stop},
		"silent, out of scope":    {app: App{Ready: true}, resource: store + "\nscopes: [other]", silent: true, want: Roll},
		"an outbox's topic":       {app: App{Ready: true}, resource: outbox, want: Stop},
		"paused":                  {app: App{Ready: true}, resource: store, unrollable: "paused", want: Leave},
		"broken":                  {resource: store, want: Leave},
		"workflows in a bare pod": {app: App{Ready: true, Workflows: true, stays: "bare"}, resource: store, want: Leave, problem: "it runs workflows, but bare"},
	} {
		t.Run(name, func(t *testing.T) {
			var f Findings
			resources := checkResources(objects(t, c.resource), &f)
			app := c.app
			app.Namespace, app.ID, app.Move = "shop", "cart", Roll
			app.decide(resources, c.silent, c.unrollable)
			require.Equal(t, c.want, app.Move)
			new(Migration).checkApp(app, &f)
			require.Equal(t, c.problem == "", len(f.Problems) == 0, "%q", f.Problems)
			require.Contains(t, strings.Join(f.Problems, "\n"), c.problem)
		})
	}
}

type records struct {
	schedulerapi.Admin
	keys []schedulerapi.Key
}

func (r records) List(context.Context, schedulerapi.ListRequest) (page schedulerapi.Page, _ error) {
	for _, key := range r.keys {
		page.Records = append(page.Records, schedulerapi.Record{Key: key, Job: &schedulerv1.Job{Schedule: new("@daily")}, Begin: time.Now()})
	}
	return page, nil
}

// serveEtcd responds to range requests for the keys of an export, after a login.
func serveEtcd(t *testing.T, stored map[string][]byte) *etcd {
	t.Helper()
	keys := slices.Sorted(maps.Keys(stored))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request struct {
			Key      []byte
			End      []byte `json:"range_end"`
			Limit    int
			Password string
		}
		_ = json.NewDecoder(r.Body).Decode(&request) // the test then finds no keys
		if request.Password == "right" {
			fmt.Fprint(w, `{"token":"t"}`)
			return
		}
		if r.Header.Get("Authorization") != "t" {
			http.Error(w, "authentication failed", http.StatusBadRequest)
			return
		}
		from, _ := slices.BinarySearch(keys, string(request.Key))
		to, _ := slices.BinarySearch(keys, string(request.End))
		var page []map[string][]byte
		for _, key := range keys[from:min(to, from+request.Limit)] {
			page = append(page, map[string][]byte{"key": []byte(key), "value": stored[key]})
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"kvs": page, "more": to-from > request.Limit})
	}))
	t.Cleanup(server.Close)
	return &etcd{user: "dapr", password: "right", dial: func(context.Context) (net.Conn, error) { return net.Dial("tcp", server.Listener.Addr().String()) }}
}

func TestJobsOfAllPagesWithoutThoseOfWorkflows(t *testing.T) {
	var keys []schedulerapi.Key
	for i := range 2*pageKeys + 1 {
		keys = append(keys, schedulerapi.Key{Namespace: "shop", AppID: "cart", Name: fmt.Sprint(i)})
	}
	// ExportForDapr would leave these out under their real names.
	for _, actorType := range []string{"cart.workflow", "cart.activity", "idle.workflow", "ended.retentioner"} {
		keys = append(keys, schedulerapi.Key{Namespace: "shop", ActorType: "DAPR.internal.shop." + actorType, ActorID: "1", Name: "timer"})
	}
	var written bytes.Buffer
	_, err := schedules.Of(records{keys: keys}).ExportForDapr(t.Context(), &written)
	require.NoError(t, err)
	var file struct{ Jobs map[string][]byte }
	require.NoError(t, gob.NewDecoder(bytes.NewReader(bytes.ReplaceAll(written.Bytes(), []byte("DAPR."), []byte("dapr.")))).Decode(&file))
	file.Jobs["dapr/leadership/0"] = []byte("no job")

	server := serveEtcd(t, file.Jobs)
	export, err := server.export(t.Context())
	require.NoError(t, err)
	jobs, withWorkflows, err := parseJobs(export)
	require.NoError(t, err)
	require.Empty(t, jobs.Unreadable)
	require.Len(t, jobs.Records, 2*pageKeys+1)
	require.Equal(t, []string{"shop/cart", "shop/idle"}, withWorkflows)

	r := record{Apps: markWorkflows([]App{{Namespace: "shop", ID: "cart", Move: Roll, Ready: true}}, withWorkflows)}
	require.Equal(t, Stop, r.Apps[0].Move, "its worker may come back")
	notes := r.notes(nil)
	require.Len(t, notes, 2)
	require.Contains(t, notes[1], "dapr workflow recover -k -n shop --app-id idle --all")

	server.password, server.token = "wrong", ""
	_, err = server.export(t.Context())
	require.ErrorContains(t, err, "400 Bad Request: authentication failed")
}

func TestJobsOfAnUndoneMigrationAreRefused(t *testing.T) {
	stored := map[string][]byte{"hyperdapr/format": []byte("1")}
	_, err := serveEtcd(t, stored).export(t.Context())
	require.NoError(t, err)

	stored["hyperdapr/jobs/a"], stored["hyperdapr/jobs/b"] = []byte("a"), []byte("b")
	_, err = serveEtcd(t, stored).export(t.Context())
	require.ErrorContains(t, err, "2 jobs of an earlier installation")
	require.ErrorContains(t, err, "etcdctl del --prefix hyperdapr/")
}

func TestValues(t *testing.T) {
	daprs := helm.Values{}
	require.NoError(t, daprs.Set("global.tag=1.18.1,global.ha.enabled=true,global.mtls.workloadCertTTL=24h,dapr_sentry.image.name=sentry,"+
		"dapr_sentry.tls.root.certPEM=old,dapr_placement.cluster.forceInMemoryLog=false,dapr_monitoring.level=1"))
	daprs.Put(map[string]any{"app.kubernetes.io/name": "{{ .Release.Name }}", "team": "a"}, "global", "k8sLabels")
	daprs.Put(map[string]any{"component": "injector", "ignoreEntrypointTolerations": `[{\"key\":\"aws\"}]`}, "dapr_sidecar_injector")
	system := objects(t, ofDapr("Configuration", "spec: {mtls: {enabled: false, workloadCertTTL: 1h}}"))[0]
	values := translate(daprs, system, 3)
	m := &Migration{Options: Options{Change: func(v helm.Values) error { return v.Set("dapr_monitoring.level=null") }}}
	require.NoError(t, m.change(values))

	text, err := yaml.Marshal(values)
	require.NoError(t, err)
	require.YAMLEq(t, `
global: {ha: {enabled: true}, k8sLabels: {team: a}, mtls: {enabled: false, workloadCertTTL: 1h}}
dapr_placement: {cluster: {}}
dapr_rbac: {secretReader: {enabled: true}}
dapr_scheduler: {replicaCount: 3}
dapr_operator: {watchInterval: "0"}
dapr_sidecar_injector:
  {ignoreEntrypointTolerations: '[{\"key\":\"aws\"}]', nativeSidecar: false, sidecarCPURequest: "", sidecarMemoryRequest: "",
   sidecarDropALLCapabilities: false, kubeClusterDomain: cluster.local}
dapr_sentry: {tls: {}}`, string(text))
	chart, err := helm.Load(embed.Chart(), "edge")
	require.NoError(t, err)
	rendered, err := chart.Template(t.Context(), helm.Target{Release: release, Namespace: "dapr-system"}, values)
	require.NoError(t, err)
	require.Contains(t, rendered.Manifest, `value: "[{\"key\":\"aws\"}]"`, "the injector reads JSON")
}

func TestOwners(t *testing.T) {
	const flux = "apiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata: {name: dapr, namespace: flux}\n"
	const extension = "apiVersion: aks.clusterconfig.azure.com/v1beta1\nkind: ExtensionConfig\nmetadata: {name: my-dapr, namespace: dapr-system}\n"
	byHelm := map[string]string{releaseAnnotation: "dapr"}
	byFlux := map[string]string{"helm.toolkit.fluxcd.io/name": "dapr", "helm.toolkit.fluxcd.io/namespace": "flux"}
	for name, c := range map[string]struct {
		labels, annotations map[string]string
		object, want        string
	}{
		"Helm":              {annotations: byHelm, object: extension + "spec: {extensionType: microsoft.flux}"},
		"AKS":               {annotations: byHelm, object: extension + "spec: {extensionType: Microsoft.Dapr}", want: "az k8s-extension delete --name my-dapr"},
		"Flux":              {labels: byFlux, annotations: byHelm, object: flux, want: `Set "suspend: true" in the spec of the HelmRelease flux/dapr`},
		"Flux is suspended": {labels: byFlux, annotations: byHelm, object: flux + "spec: {suspend: true}"},
		"Flux is gone":      {labels: byFlux, annotations: byHelm},
		"Argo CD":           {annotations: map[string]string{"argocd.argoproj.io/tracking-id": "dapr"}, want: "installed by Argo CD"},
		"manifests":         {want: "--take-ownership"},
		"another name":      {annotations: map[string]string{releaseAnnotation: "old"}, want: "-l owner=helm,name=old"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := fake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), map[schema.GroupVersionResource]string{
				{Group: "aks.clusterconfig.azure.com", Version: "v1beta1", Resource: "extensionconfigs"}: "ExtensionConfigList",
				{Group: "clusterconfig.azure.com", Version: "v1beta1", Resource: "extensionconfigs"}:     "ExtensionConfigList",
			})
			for _, o := range objects(t, c.object) {
				require.NoError(t, cluster.Tracker().Add(o))
			}
			operator := &metav1.ObjectMeta{Namespace: "dapr-system", Labels: c.labels, Annotations: c.annotations}
			err := checkOwner(t.Context(), cluster, operator, c.annotations[releaseAnnotation] == "dapr")
			if c.want == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, c.want)
		})
	}
}

func TestTheWayBackNamesWhatDaprLacks(t *testing.T) {
	lacking := func(documents ...string) (losses []string) {
		for _, o := range objects(t, documents...) {
			losses = append(losses, lackingInDapr(o)...)
		}
		return losses
	}
	require.Empty(t, lacking(
		ofDapr("Subscription", "spec: {routes: {rules: [{match: 'true', path: /startWorkflow}], default: /other}}"),
		ofDapr("Subscription", "spec: {route: /old}"),
		ofDapr("Configuration", "spec: {workflow: {maxConcurrentActivityInvocations: 3}}"),
	))
	losses := lacking(
		ofDapr("Subscription", "spec: {routes: {rules: [{invokeActor: {type: Cart}}, {raiseEvent: {name: a}}, {raiseEvent: {name: b}}, {startWorkflow: {name: order}}]}}"),
		ofDapr("Configuration", "spec: {workflow: {activityTimeout: 5m, activityTimeouts: [{name: a, timeout: 1s}], lifecycleEvents: {topic: t}, keys: [{name: a, key: input}]}}"),
	)
	for i := range losses {
		losses[i], _, _ = strings.Cut(losses[i], ";")
	}
	require.Equal(t, []string{
		"Subscription shop/x: Dapr has no invokeActor", "Subscription shop/x: Dapr has no startWorkflow", "Subscription shop/x: Dapr has no raiseEvent",
		"Configuration shop/x: Dapr has no spec.workflow.activityTimeout", "Configuration shop/x: Dapr has no spec.workflow.activityTimeouts",
		"Configuration shop/x: Dapr has no spec.workflow.lifecycleEvents",
		"Configuration shop/x: Dapr has no spec.workflow.keys",
	}, losses)
}

func TestRecordOfAnotherVersion(t *testing.T) {
	require.NoError(t, new(record).decode(`{"version":1,"done":"import"}`))
	for _, text := range []string{`{"version":2}`, `{"version":1,"done":"later"}`, `{"version":1,"done":"finish"}`} {
		require.ErrorContains(t, new(record).decode(text), "another version of dapr", text)
	}
}

func TestSettingsThatProtectDataStopAMigration(t *testing.T) {
	var f Findings
	checkResources(objects(t, component("pubsub.kafka", "{name: brokers, value: b}, {name: producerTransactionsEnabled, value: 'true'}")), &f)
	require.Contains(t, strings.Join(f.Problems, "\n"), "pubsub.kafka does not implement producerTransactionsEnabled")

	f = Findings{}
	broker := checkResources(objects(t, component("pubsub.pulsar", "{name: host, value: h}")), &f)[0]
	require.Empty(t, f.Problems)
	subscription := &resource.Subscription{Spec: resource.SubscriptionSpec{PubsubName: broker.Head().Name(), Metadata: map[string]string{"topicsPattern": "t.*"}}}
	checkSubscriptions([]resource.Resource{broker, subscription}, &f)
	require.Empty(t, f.Problems, "it is in another namespace")
	subscription.Metadata.Namespace = broker.Head().Namespace()
	checkSubscriptions([]resource.Resource{broker, subscription}, &f)
	require.Contains(t, strings.Join(f.Problems, "\n"), "pubsub.pulsar does not implement topicsPattern")
}
