package helm

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pmezard/go-difflib/difflib"
	"github.com/stretchr/testify/require"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/engine"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	kubeschema "k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/dynamic"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/system/version"
	"github.com/hyperdapr/dapr/test/helpers/golden"
)

var target = Target{Release: "dapr", Namespace: "dapr-system"}

func loadChart(t *testing.T) *Chart {
	t.Helper()
	c, err := Load(embed.Chart(), "1.2.3")
	require.NoError(t, err)
	return c
}

func values(t *testing.T, expressions ...string) Values {
	t.Helper()
	v := Values{}
	for _, e := range expressions {
		require.NoError(t, v.Set(e))
	}
	return v
}

func render(t *testing.T, c *Chart, expressions ...string) string {
	t.Helper()
	r, err := c.Template(t.Context(), target, values(t, expressions...))
	require.NoError(t, err, "%q", expressions)
	objects := regexp.MustCompile(`(?m)^# Source: .*\n`).ReplaceAllString(r.Manifest, "")
	return regexp.MustCompile(`\n+(---\n|$)`).ReplaceAllString(objects, "\n$1") // a template's last empty lines
}

func TestDefaultRendering(t *testing.T) {
	c := loadChart(t)
	golden.Equal(t, "default.yaml", render(t, c))
	golden.Equal(t, "ha.yaml", render(t, c, "global.ha.enabled=true"))
	r, err := c.Template(t.Context(), target, nil)
	require.NoError(t, err)
	golden.Equal(t, "notes.txt", r.Notes)
}

// changes has every value that changes the rendered chart. A line has several expressions
// when a value only has an effect together with others.
var changes = []string{
	"global.registry=registry.example.com/mirror",
	"global.tag=1.2.3",
	"global.pinnedImage=ghcr.io/hyperdapr/dapr:edge@sha256:" + strings.Repeat("0", 64),
	"global.imagePullPolicy=Always",
	"global.imagePullSecrets=login",
	"global.imagePullSecrets={login,other}",
	"global.imagePullSecrets[0].name=login",
	"global.dnsSuffix=.example.local",
	"global.logAsJson=true",
	"global.ha.enabled=true global.ha.replicaCount=5",
	"global.ha.enabled=true global.ha.topologyKey=rack",
	"global.ha.enabled=true global.ha.podAntiAffinityPolicy=required",
	"global.ha.enabled=true global.ha.disruption.minimumAvailable=2",
	"global.ha.enabled=true global.ha.disruption.maximumUnavailable=1",
	"global.mtls.enabled=false",
	"global.mtls.workloadCertTTL=1h",
	"global.mtls.allowedClockSkew=1m",
	"global.mtls.controlPlaneTrustDomain=example.com",
	"global.mtls.sentryAddress=sentry.example.com:443",
	"global.mtls.mountSentryVolume=false",
	"global.issuerFilenames.ca=root.pem",
	"global.issuerFilenames.cert=issuer.pem",
	"global.issuerFilenames.key=issuer-key.pem",
	"global.rbac.namespaced=true",
	"global.prometheus.enabled=false",
	"global.prometheus.port=9999",
	"global.actors.enabled=false",
	"global.reminders.serviceName=scheduler",
	"global.operator.watchdogCanPatchPodLabels=true",
	"global.argoRolloutServiceReconciler.enabled=true",
	"global.priorityClassName=system-cluster-critical",
	"global.nodeSelector.pool=5",
	"global.tolerations[0].key=dedicated global.tolerations[0].operator=Exists",
	"global.labels.team=true",
	"global.k8sLabels.team=platform",
	"global.seccompProfile=Unconfined",
	"global.daprControlPlaneArch=arm64",
	"dapr_config.dapr_config_chart_included=false",
	"dapr_config.dapr_default_system_config_name=mine",
	"dapr_operator.watchInterval=0",
	"dapr_operator.maxPodRestartsPerMinute=5",
	"dapr_operator.watchNamespace=apps",
	"dapr_operator.serviceReconciler.enabled=false",
	"dapr_operator.apiService.type=LoadBalancer",
	"dapr_operator.apiService.annotations.a=true",
	"dapr_operator.webhookService.type=NodePort",
	"dapr_operator.webhookService.annotations.a=b",
	"dapr_operator.ports.port=8443",
	"dapr_operator.ports.targetPort=6501",
	"dapr_operator.hostNetwork=true dapr_operator.hostPorts.healthz=8082 dapr_operator.hostPorts.metrics=9092",
	"dapr_placement.ha=true",
	"dapr_placement.scaleZero=true",
	"dapr_placement.maxActorApiLevel=11",
	"dapr_placement.minActorApiLevel=1",
	"dapr_placement.replicationFactor=200",
	"dapr_placement.keepAliveTime=3s",
	"dapr_placement.keepAliveTimeout=4s",
	"dapr_placement.disseminateTimeout=9s",
	"dapr_placement.disseminateCoalesceWindow=1s",
	"dapr_placement.metadataEnabled=true",
	"dapr_placement.cluster.forceInMemoryLog=false dapr_placement.cluster.logStorePath=/log dapr_placement.fsGroup=1000 " +
		"dapr_placement.volumeclaims.storageSize=2Gi dapr_placement.volumeclaims.storageClassName=fast",
	"dapr_placement.statefulsetAnnotations.a=b",
	"dapr_placement.ports.raftRPCPort=8202",
	"dapr_rbac.secretReader.enabled=true",
	"dapr_rbac.secretReader.enabled=true dapr_rbac.secretReader.namespace=apps",
	"global.scheduler.enabled=false",
	"global.scheduler.awaitsStorage=true",
	"dapr_scheduler.cluster.storageClassName=fast dapr_scheduler.cluster.storageSize=2Gi dapr_scheduler.cluster.etcdDataDirPath=/jobs " +
		"dapr_scheduler.securityContext.fsGroup=1000",
	"global.ha.enabled=true dapr_scheduler.cluster.inMemoryStorage=true",
	"global.ha.enabled=true dapr_scheduler.replicaCount=1",
	"dapr_scheduler.postgresql.secretName=db dapr_scheduler.replicaCount=2",
	"dapr_scheduler.postgresql.secretName=db dapr_scheduler.postgresql.secretKey=uri dapr_scheduler.moveJobsTo=postgresql",
	"dapr_scheduler.etcdEmbed=false dapr_scheduler.etcdClientEndpoints={a:2379,b:2379} dapr_scheduler.etcdClientUsername=ann dapr_scheduler.etcdClientPassword=1234",
	"dapr_scheduler.etcdSpaceQuota=2Gi dapr_scheduler.etcdCompactionMode=periodic dapr_scheduler.etcdCompactionRetention=10m " +
		"dapr_scheduler.etcdSnapshotCount=1 dapr_scheduler.etcdMaxSnapshots=2 dapr_scheduler.etcdMaxWals=3 dapr_scheduler.etcdBackendBatchLimit=4 " +
		"dapr_scheduler.etcdBackendBatchInterval=5ms dapr_scheduler.etcdMaxTxnOps=600 dapr_scheduler.etcdDefragThresholdMB=7 " +
		"dapr_scheduler.etcdInitialElectionTickAdvance=true dapr_scheduler.etcdMetrics=extensive",
	"dapr_scheduler.scaler.enabled=true",
	"dapr_scheduler.extraArgs={--max-jobs-memory=1Gi}",
	"dapr_scheduler.overrideBroadcastHostPort=gateway.example.com:443",
	"dapr_scheduler.statefulsetAnnotations.a=b",
	"dapr_scheduler.ports.etcdGRPCClientPort=2479 dapr_scheduler.ports.etcdGRPCPeerPort=2480",
	"dapr_sentry.extraArgs={--jwt-ttl=1h}",
	"dapr_sentry.tls.root.certPEM=ROOT dapr_sentry.tls.issuer.certPEM=ISSUER dapr_sentry.tls.issuer.keyPEM=KEY",
	"dapr_sentry.tls.trustDomain=example.com",
	"dapr_sentry.jwt.enabled=true dapr_sentry.jwt.keyFilename=k dapr_sentry.jwt.jwksFilename=j dapr_sentry.jwt.issuer=https://i " +
		"dapr_sentry.jwt.signingAlgorithm=ES256 dapr_sentry.jwt.keyID=id",
	"dapr_sentry.oidc.enabled=true dapr_sentry.oidc.server.port=9081 dapr_sentry.oidc.server.address=127.0.0.1 dapr_sentry.oidc.jwksURI=https://j " +
		"dapr_sentry.oidc.pathPrefix=/p dapr_sentry.oidc.allowedHosts={a,b} dapr_sentry.oidc.tls.certFile=/c dapr_sentry.oidc.tls.keyFile=/k",
	"dapr_sentry.oidc.enabled=true dapr_sentry.oidc.tls.enabled=false",
	"dapr_sentry.tls.autoRenew=false",
	"dapr_sentry.ports.port=8443",
	"dapr_sentry.ports.targetPort=50003",
	"dapr_sidecar_injector.enabled=false",
	"dapr_sidecar_injector.injectorImage.name=injector",
	"dapr_sidecar_injector.image.name=example.com/daprd:mine",
	"dapr_sidecar_injector.webhookFailurePolicy=Fail",
	"dapr_sidecar_injector.objectSelector.matchLabels.dapr=yes",
	"dapr_sidecar_injector.namespaceSelector.matchLabels.dapr=yes",
	"dapr_sidecar_injector.allowedServiceAccounts=ci:*",
	"dapr_sidecar_injector.allowedServiceAccountsPrefixNames=ci:runner*",
	"dapr_sidecar_injector.kubeClusterDomain=example.local",
	"dapr_sidecar_injector.sidecarImagePullPolicy=Always",
	"dapr_sidecar_injector.sidecarRunAsNonRoot=false",
	"dapr_sidecar_injector.sidecarRunAsUser=1000",
	"dapr_sidecar_injector.sidecarRunAsGroup=1000",
	"dapr_sidecar_injector.sidecarReadOnlyRootFilesystem=false",
	"dapr_sidecar_injector.sidecarDropALLCapabilities=false",
	"dapr_sidecar_injector.sidecarCPURequest= dapr_sidecar_injector.sidecarMemoryRequest=1Gi",
	"dapr_sidecar_injector.nativeSidecar=false",
	"dapr_sidecar_injector.webhookClientCA=PEM",
	"dapr_sidecar_injector.enableK8sDownwardAPIs=true",
	"dapr_sidecar_injector.ignoreEntrypointTolerations[0].key=virtual",
	"dapr_sidecar_injector.hostNetwork=true",
	"dapr_sidecar_injector.port=4001",
	"dapr_sidecar_injector.healthzPort=8081",
}

// withoutEffect has the values that do not change the rendered chart, with the reasons.
var withoutEffect = map[string]string{
	"global.actors.serviceName":                 "there is only one",
	"global.daprControlPlaneOs":                 "there is only one",
	"global.mtls.mountSentryToken":              "only a warning: the token is always needed",
	"global.scheduler.placement.enabled":        "only a warning: placement has its own pods",
	"dapr_sentry.mode":                          "there is only one",
	"dapr_placement.ports.apiPort":              "sidecars look for it there",
	"dapr_placement.cluster.logStoreWinPath":    "there is no image for Windows",
	"dapr_operator.ports.protocol":              "there is only one",
	"dapr_placement.ports.protocol":             "there is only one",
	"dapr_scheduler.ports.protocol":             "there is only one",
	"dapr_scheduler.cluster.etcdDataDirWinPath": "there is no image for Windows",
	"dapr_scheduler.workers":                    "the scheduler has no pool of workers",
	"dapr_sentry.ports.protocol":                "there is only one",
}

// services maps the sub-chart of each service to the service's short name.
var services = map[string]string{
	"dapr_operator": "operator", "dapr_placement": "placement", "dapr_scheduler": "scheduler", "dapr_sentry": "sentry", "dapr_sidecar_injector": "injector",
}

func everyChange() []string {
	all := slices.Concat(changes, operationsChanges)
	for _, chart := range slices.Sorted(maps.Keys(services)) {
		service := services[chart]
		asRoot := "runAsNonRoot=false"
		if chart == "dapr_scheduler" {
			asRoot = "securityContext." + asRoot
		}
		for _, e := range []string{
			"logLevel=debug", "image.name=mine", asRoot, "extraEnvVars.A=b",
			"resources.requests.cpu=1 %[1]s.resources.requests.memory=1Gi", "topologySpreadConstraints[0].maxSkew=1",
			"livenessProbe.initialDelaySeconds=1 %[1]s.livenessProbe.periodSeconds=2 %[1]s.livenessProbe.failureThreshold=3 %[1]s.livenessProbe.timeoutSeconds=4",
			"readinessProbe.initialDelaySeconds=5 %[1]s.readinessProbe.periodSeconds=6 %[1]s.readinessProbe.failureThreshold=7",
		} {
			all = append(all, strings.ReplaceAll(chart+"."+e, "%[1]s", chart))
		}
		if chart == "dapr_placement" || chart == "dapr_scheduler" {
			all = append(all, chart+".replicaCount=3", chart+".service.annotations.a=b")
		} else {
			all = append(all, chart+".replicaCount=2", chart+".deploymentAnnotations.a=1")
		}
		if chart == "dapr_sentry" || chart == "dapr_sidecar_injector" {
			all = append(all, chart+".service.type=NodePort", chart+".service.annotations.a=b")
		}
		all = append(all,
			fmt.Sprintf("dapr_rbac.serviceAccount.%s.annotations.a=b", service),
			fmt.Sprintf("global.extraVolumes.%s[0].name=v", service),
			fmt.Sprintf("global.extraVolumeMounts.%s[0].name=v", service),
			fmt.Sprintf("global.extraContainers.%s[0].name=c", service),
			fmt.Sprintf("global.initContainers.%s[0].name=c", service))
	}
	return all
}

func TestEveryValue(t *testing.T) {
	c := loadChart(t)
	plain := map[bool]string{false: render(t, c), true: render(t, c, "global.ha.enabled=true")}
	var all strings.Builder
	for _, change := range everyChange() {
		expressions := strings.Fields(change)
		before, after := plain[expressions[0] == "global.ha.enabled=true"], render(t, c, expressions...)
		checkObjects(t, before, after)
		diff := difference(t, before, after)
		require.NotEmpty(t, diff, "%s changes nothing", change)
		fmt.Fprintf(&all, "### %s\n%s\n", change, diff)
	}
	dashboard := regexp.MustCompile(`(dapr-[a-z-]+\.json): ".*"`) // see TestTheConfigMapsHaveTheDashboards
	golden.Equal(t, "values.diff", dashboard.ReplaceAllString(all.String(), "$1: …"))
}

// checkObjects checks the changed objects like the API server: unknown fields and wrong
// types are errors.
func checkObjects(t *testing.T, before, after string) {
	t.Helper()
	decoder := serializer.NewCodecFactory(scheme.Scheme, serializer.EnableStrict).UniversalDeserializer()
	old := documents(t, before)
	for name, doc := range documents(t, after) {
		kind, _, _ := strings.Cut(name, " ")
		if old[name] == doc || slices.Contains([]string{"Configuration", "PodMonitor", "PrometheusRule"}, kind) {
			continue
		}
		_, _, err := decoder.Decode([]byte(doc), nil, nil)
		require.NoError(t, err, "%s\n%s", name, doc)
	}
}

func TestAllValuesAreCovered(t *testing.T) {
	c := loadChart(t)
	text := "." + strings.Join(append(everyChange(), slices.Collect(maps.Keys(withoutEffect))...), " .") + " "
	for file, prefix := range valueFiles(t) {
		data, err := fs.ReadFile(embed.Chart(), file)
		require.NoError(t, err)
		var tree map[string]any
		require.NoError(t, yaml.Unmarshal(data, &tree))
		for _, path := range leaves(tree, prefix) {
			if strings.Contains(path, ".debug.") {
				continue // only a warning: see TestOfficialValues
			}
			covered := regexp.MustCompile(`\.` + regexp.QuoteMeta(path) + `[=.\[ ]`)
			require.Regexp(t, covered, strings.ReplaceAll(text, " ", " ."), "no change of %s is tested", path)
		}
	}
	for expression := range withoutEffect {
		_, known := c.Defaults().Lookup(strings.Split(expression, ".")...)
		require.True(t, known, expression)
	}
}

func valueFiles(t *testing.T) map[string]string {
	t.Helper()
	files := map[string]string{"values.yaml": ""}
	subs, err := fs.Glob(embed.Chart(), "charts/*/values.yaml")
	require.NoError(t, err)
	for _, file := range subs {
		files[file] = filepath.Base(filepath.Dir(file)) + "."
	}
	return files
}

func leaves(tree map[string]any, prefix string) []string {
	var all []string
	for name, value := range tree {
		if sub, ok := value.(map[string]any); ok && len(sub) > 0 {
			all = append(all, leaves(sub, prefix+name+".")...)
			continue
		}
		all = append(all, prefix+name)
	}
	return all
}

// difference returns the changed lines of each object.
func difference(t *testing.T, before, after string) string {
	t.Helper()
	old, now := documents(t, before), documents(t, after)
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(merged(old, now))) {
		if old[name] == now[name] {
			continue
		}
		diff, err := difflib.GetUnifiedDiffString(difflib.UnifiedDiff{
			A: difflib.SplitLines(old[name]), B: difflib.SplitLines(now[name]), FromFile: name, ToFile: name,
		})
		require.NoError(t, err)
		b.WriteString(name + "\n")
		for _, line := range strings.Split(diff, "\n")[2:] {
			if strings.TrimSpace(line) != "" && strings.ContainsAny(line[:1], "+-") {
				b.WriteString("  " + line + "\n")
			}
		}
	}
	return b.String()
}

func merged(a, b map[string]string) map[string]string {
	all := maps.Clone(a)
	maps.Copy(all, b)
	return all
}

var nameLines = regexp.MustCompile(`(?m)^kind: (.*)\nmetadata:\n  name: (.*)$`)

func documents(t *testing.T, manifest string) map[string]string {
	t.Helper()
	docs := make(map[string]string)
	for doc := range strings.SplitSeq(manifest, "\n---\n") {
		name := nameLines.FindStringSubmatch(doc)
		require.NotNil(t, name, doc)
		docs[name[1]+" "+name[2]] = doc
	}
	return docs
}

func TestRefusals(t *testing.T) {
	c := loadChart(t)
	var b strings.Builder
	for _, change := range []string{
		"global.ha.enable=true",
		"glbal.ha.enabled=true",
		"dapr_operater.logLevel=debug",
		"dapr_sentry.logLevel=loud",
		"global.imagePullPolicy=Sometimes",
		"global.mtls.workloadCertTTL=soon",
		"global.prometheus.port=many",
		"global.prometheus.port=70000",
		"global.ha.enabled=yes",
		"global.imagePullSecrets=1",
		"global.daprControlPlaneOs=windows",
		"global.actors.serviceName=scheduler",
		"global.seccompProfile=Localhost",
		"dapr_sidecar_injector.objectSelector.matchLabels.dapr=true",
		"dapr_sidecar_injector.namespaceSelector.team=platform",
		"dapr_placement.ports.apiPort=50006",
		"global.rbac.namespaced=true dapr_operator.watchNamespace=other",
		"dapr_sentry.tls.root.certPEM=x",
		"dapr_scheduler.replicaCount=2",
		"dapr_scheduler.etcdEmbed=false",
		"dapr_scheduler.moveJobsTo=etcd",
		"dapr_scheduler.moveJobsTo=postgresql,dapr_scheduler.postgresql.secretName=db,dapr_scheduler.cluster.inMemoryStorage=true",
		"dapr_scheduler.cluster.storageSize=16GB",
		"global.ha.enable=true global.ha.replicaCount=0",
	} {
		_, err := c.Template(t.Context(), target, values(t, strings.Fields(change)...))
		require.Error(t, err, change)
		var wrong *ValuesError
		require.ErrorAs(t, err, &wrong, change)
		fmt.Fprintf(&b, "%s\n  %s\n", change, strings.ReplaceAll(err.Error(), "\n", "\n  "))
	}
	golden.Equal(t, "refusals.txt", b.String())
}

// Every value that the official chart documents is accepted. Those without an effect cause
// a warning.
func TestOfficialValues(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("testdata", "official-values.yaml"))
	require.NoError(t, err)
	var v Values
	require.NoError(t, yaml.Unmarshal(text, &v))
	r, err := loadChart(t).Template(t.Context(), target, v)
	require.NoError(t, err)
	var names []string
	for _, warning := range r.Warnings() {
		name, _, _ := strings.Cut(warning, " ")
		names = append(names, name)
	}
	require.Equal(t, []string{
		"dapr_dashboard", "global.mtls.mountSentryToken=false",
		"dapr_operator.debug.enabled", "dapr_placement.debug.enabled", "dapr_sentry.debug.enabled", "dapr_sidecar_injector.debug.enabled",
	}, names)
	require.Contains(t, r.Manifest, "--log-level=debug\n")
}

func TestPlacementInTheSchedulerIsAcceptedWithAWarning(t *testing.T) {
	c, v := loadChart(t), Values{}
	require.NoError(t, v.Set("global.scheduler.placement.enabled=true"))
	r, err := c.Template(t.Context(), target, v)
	require.NoError(t, err)
	require.Contains(t, strings.Join(r.Warnings(), "\n"), "global.scheduler.placement.enabled=true has no effect")
	require.Contains(t, r.Manifest, "name: dapr-placement-server")
}

func TestPlacementReplicasAreOdd(t *testing.T) {
	manifest := render(t, loadChart(t), "global.ha.enabled=true", "global.ha.replicaCount=2")
	sets := documents(t, manifest)
	require.Contains(t, sets["StatefulSet dapr-placement-server"], "\n  replicas: 3\n")
	require.Contains(t, sets["Deployment dapr-sentry"], "\n  replicas: 2\n")
}

// Tags can be longer than labels, and can end with characters that labels must not end with.
func TestVersionLabel(t *testing.T) {
	manifest := render(t, loadChart(t), "global.tag=nightly-"+strings.Repeat("0123456789", 6)+"-1")
	require.Contains(t, manifest, "app.kubernetes.io/version: \"nightly-"+strings.Repeat("0123456789", 6)[:55]+"\"\n")
	manifest = render(t, loadChart(t), "global.tag=mine-")
	require.Contains(t, manifest, "app.kubernetes.io/version: \"mine\"\n")
	require.Contains(t, manifest, "dapr:mine-\n")
}

func TestOldClustersAreRefused(t *testing.T) {
	_, err := loadChart(t).Template(t.Context(), Target{Release: "dapr", Namespace: "x", KubeVersion: "v1.24.0"}, nil)
	require.ErrorContains(t, err, "1.25")
}

// The chart repeats the owner's name, which package version defines.
func TestRegistry(t *testing.T) {
	require.Equal(t, "ghcr.io/"+version.Owner, loadChart(t).Defaults().Text("global", "registry"))
}

// The helm program must be able to read the directory.
func TestChartFiles(t *testing.T) {
	require.NoError(t, fs.WalkDir(embed.Chart(), ".", func(path string, d fs.DirEntry, err error) error {
		require.NoError(t, err)
		if !d.IsDir() {
			require.Regexp(t, `(\.yaml|\.tpl|\.txt|\.json|\.helmignore)$`, path)
		}
		return nil
	}))
	require.NoFileExists(t, filepath.Join("..", "..", "..", "..", "embed", "chart", "Chart.lock"))
	_, err := os.Stat(filepath.Join("..", "..", "..", "..", "embed", "chart", "crds", "components.yaml"))
	require.NoError(t, err)
}

// cluster has the objects that the chart can look up.
type cluster []runtime.Object

func (c cluster) GetClientFor(_, kind string) (dynamic.NamespaceableResourceInterface, bool, error) {
	resource := kubeschema.GroupVersionResource{Version: "v1", Resource: strings.ToLower(kind) + "s"}
	kinds := map[kubeschema.GroupVersionResource]string{resource: kind + "List"}
	return dynamicfake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), kinds, c...).Resource(resource), true, nil
}

// Every upgrade or sync gives the values of the installation again. The certificates in them may have
// been renewed since.
func TestAnUpgradeKeepsRenewedCertificates(t *testing.T) {
	parsed, err := loadChart(t).parse()
	require.NoError(t, err)
	given := values(t, "dapr_sentry.tls.root.certPEM=ROOT", "dapr_sentry.tls.issuer.certPEM=ISSUER", "dapr_sentry.tls.issuer.keyPEM=KEY")
	all, err := util.ToRenderValues(parsed, given, common.ReleaseOptions{Name: "dapr", Namespace: "dapr-system"}, nil)
	require.NoError(t, err)
	trust := func(live cluster) (annotations map[string]string, data any) {
		files, err := engine.RenderWithClientProvider(parsed, all, live)
		require.NoError(t, err)
		text, public, _ := strings.Cut(files["dapr/charts/dapr_sentry/templates/trust_bundle.yaml"], "\n---\n")
		require.NotContains(t, public, "\ndata:")
		var rendered unstructured.Unstructured
		require.NoError(t, yaml.Unmarshal([]byte(text), &rendered.Object))
		return rendered.GetAnnotations(), rendered.Object["data"]
	}
	renewed := func(source string) cluster {
		secret := &unstructured.Unstructured{Object: map[string]any{
			"apiVersion": "v1", "kind": "Secret", "data": map[string]any{"ca.crt": "UkVORVdFRA==", "values-ca.crt": "T0xE"},
		}}
		secret.SetNamespace("dapr-system")
		secret.SetName("dapr-trust-bundle")
		secret.SetAnnotations(map[string]string{"dapr.io/ca-source": source, "dapr.io/ca-values": "123"})
		return cluster{secret}
	}
	want := map[string]any{"values-ca.crt": "Uk9PVA==", "values-issuer.crt": "SVNTVUVS", "values-issuer.key": "S0VZ"}
	for _, live := range []cluster{nil, renewed("sentry")} {
		annotations, data := trust(live)
		require.Equal(t, want, data, "the keys in use are not in the manifest")
		require.NotContains(t, annotations, "dapr.io/ca-values")
	}

	annotations, data := trust(renewed("values"))
	want["ca.crt"] = "UkVORVdFRA=="
	require.Equal(t, want, data, "Helm would delete what the manifest of an older release had")
	require.Subset(t, annotations, map[string]string{"dapr.io/ca-source": "values", "dapr.io/ca-values": "123"})
}
