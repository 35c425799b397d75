// Package resourcechecks_test gives the same mistakes to "dapr lint" and to a sidecar.
package resourcechecks_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/lint"
	"github.com/hyperdapr/dapr/pkg/sidecar"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

func document(kind, name, spec string) string {
	version := "v1alpha1"
	if kind == "Subscription" {
		version = "v2alpha1"
	}
	return fmt.Sprintf("---\napiVersion: dapr.io/%s\nkind: %s\nmetadata: {name: %s}\nspec: %s\n", version, kind, name, spec)
}

func component(name, typ, settings string) string {
	return document("Component", name, "{type: "+typ+", version: v1, metadata: ["+settings+"]}")
}

func subscription(name, topic, rest string) string {
	return document("Subscription", name, "{pubsubname: bus, topic: "+topic+", "+rest+"}")
}

// sample is a project of the app shop with one mistake. lint is a pattern for its report, and log for the sidecar's if
// that differs.
type sample struct {
	config, resources, protocol string
	// needsServer says that the sidecar reports the mistake only after its driver has connected.
	noPort, needsServer bool
	lint, log           string
}

const (
	route       = "routes: {default: /a}"
	toWorkflow  = "routes: {rules: [{match: 'true', startWorkflow: {name: order, id: event.id}}]}"
	guestPolicy = "accessControl: {defaultAction: allow, policies: [{appId: other, defaultAction: deny%s}]}"
	grant       = "{rules: [{callers: [{appID: other}], workflows: [{name: order, operations: [schedule]%s}]}]}"
)

var (
	bus     = component("bus", "pubsub.in-memory", "")
	secrets = component("vault", "secretstores.local.env", "")
)

// samples has an entry for each check.
var samples = map[string]sample{
	"access policies without mTLS":  {config: fmt.Sprintf(guestPolicy, ""), lint: "policies: without mTLS, .* these policies can only deny"},
	"operations of access policies": {config: fmt.Sprintf(guestPolicy, ", operations: [{name: /a, action: allow}]"), lint: `operations\[0\]:? \(/a\) has no effect, because it has no httpVerb`},
	"workflow access without mTLS":  {resources: document("WorkflowAccessPolicy", "p", fmt.Sprintf(grant, "")), lint: "without mTLS, .* believes the app ID"},
	"workflow access without signing": {
		resources: document("WorkflowAccessPolicy", "p", fmt.Sprintf(grant, ", requires: [{appID: other, eventType: activity.completed, name: a}]")),
		lint:      "has requires, which only a signed history meets",
	},
	"signing without mTLS":    {config: "features: [{name: WorkflowHistorySigning, enabled: true}]", lint: "without mTLS, WorkflowHistorySigning"},
	"stores of secret scopes": {config: "secrets: {scopes: [{storeName: valut, defaultAccess: deny}]}", resources: secrets, lint: "restricts nothing; did you mean vault"},
	"denied types":            {config: "components: {deny: [bindings.smpt]}", lint: "denies nothing; did you mean bindings.smtp"},
	"handlers of pipelines": {
		config: "httpPipeline: {handlers: [{name: upper, type: middleware.http.uppercase}]}", lint: `no file has a component "upper"`, log: "upper .* no (such )?component",
	},
	"pipeline of a gRPC app": {
		config: "appHttpPipeline: {handlers: [{name: upper, type: middleware.http.uppercase}]}", resources: component("upper", "middleware.http.uppercase", ""),
		protocol: "grpc", lint: "appHttpPipeline:? has no effect, because the app.* speaks grpc",
	},
	"sections without effect": {config: "mtls: {tokenValidators: [{name: jwks}]}", lint: "tokenValidators: has no effect yet"},
	"encryption":              {resources: component("s", "state.in-memory", "{name: primaryEncryptionKey, value: ab}"), lint: "values are not encrypted"},
	"app IDs":                 {resources: bus + "scopes: [shp]\n", lint: `no run file has an app "shp"`},

	"types and settings of components": {resources: component("s", "state.in-memory", "{name: key_prefix, value: none}"), lint: "does not use key_prefix; did you mean keyPrefix"},
	"brokers of an outbox": {
		resources: bus + component("s", "state.in-memory", "{name: outboxPublishPubsub, value: buss}, {name: outboxPublishTopic, value: t}"),
		lint:      "transactions would fail; did you mean bus",
	},
	"store for actors": {
		resources: component("s", "state.memcached", "{name: hosts, value: h}, {name: actorStateStore, value: 'true'}"), needsServer: true, lint: "actorStateStore has no effect",
	},
	"loops of secret stores": {
		resources: component("vault", "secretstores.local.env", "{name: prefix, secretKeyRef: {name: p}}") + "auth: {secretStore: vault}\n", lint: "wait for each other's secrets",
	},
	"secret store of an endpoint": {
		resources: document("HTTPEndpoint", "e", "{baseUrl: 'http://APP', headers: [{name: a, secretKeyRef: {name: b}}]}") + "auth: {secretStore: valut}\n",
		lint:      `secretstores component "valut"`, log: "level=(warning|error).*valut",
	},

	"rules and metadata of subscriptions":  {resources: bus + subscription("s", "t", route+", metadata: {maxConcurrent: many}"), lint: "maxConcurrent is .*many"},
	"misspelled metadata of subscriptions": {resources: bus + subscription("s", "t", route+", metadata: {ordered_by: subject}"), lint: "means nothing to the sidecar; did you mean orderedBy"},
	"broker and topic of a subscription":   {resources: subscription("s", "t", route), lint: `pubsub component "bus"`, log: "no pub/sub component bus"},
	"two subscriptions to a topic":         {resources: bus + subscription("a", "t", route) + subscription("b", "t", "routes: {default: /b}"), lint: "has only one subscription"},
	"subscriber without a port":            {resources: bus + subscription("s", "t", route), noPort: true, lint: "has no port"},
	"targets without scopes":               {resources: bus + subscription("s", "t", toWorkflow), lint: "every event to th(e|is) target: add scopes"},
	"targets that hold up events":          {resources: bus + subscription("s", "t", toWorkflow), lint: "retried without end: add a deadLetterTopic"},
	"forbidden dead-letter topics": {
		resources: component("bus", "pubsub.in-memory", "{name: allowedTopics, value: t}") + subscription("s", "t", route+", deadLetterTopic: dead"),
		lint:      "does not let the app shop publish to",
	},
	"loops of dead letters": {
		resources: bus + subscription("a", "t", route+", deadLetterTopic: u") + subscription("b", "u", route+", deadLetterTopic: t"), lint: "goes round these topics",
	},

	"components of resiliency targets": {resources: bus + document("Resiliency", "r", "{targets: {components: {buss: {outbound: {}}}}}"), lint: "no effect; did you mean bus"},
	"policies of resiliency targets":   {resources: document("Resiliency", "r", "{targets: {apps: {other: {retry: often}}}}"), lint: "there is no policy .*often"},

	"name resolution":     {config: "nameResolution: {component: consull}", lint: "name ?resolution.*consull"},
	"lifecycle events":    {config: "workflow: {lifecycleEvents: {pubsubname: buss, topic: t}}", resources: bus, lint: "the events would wait; did you mean bus"},
	"keys of workflows":   {config: "workflow: {keys: [{name: order, key: tenant}]}", lint: "write input.tenant for a field"},
	"rates of activities": {config: "workflow: {activityConcurrencyLimits: [{name: a, rate: 1/1s}]}", lint: "has a rate but no concurrency limit"},
	"rules for failures":  {config: "workflow: {activityRetries: [{name: 'a*', maxAttempts: 2}]}", lint: "is compared literally"},
}

func TestLintAndSidecarReportTheSame(t *testing.T) {
	text, err := os.ReadFile("../../pkg/resource/resourcecheck/testdata/checks.json")
	require.NoError(t, err)
	var checks map[string]bool
	require.NoError(t, json.Unmarshal(text, &checks))
	require.Len(t, samples, len(checks))
	for name, inSidecar := range checks {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, found := samples[name]
			require.True(t, found, "add a sample")
			p := s.write(t)
			assert.Regexp(t, s.lint, p.lint(t))
			if inSidecar && !s.needsServer {
				p.runUntil(t, cmp.Or(s.log, s.lint))
			}
		})
	}
}

func TestSubscriptionKeyInAnotherCase(t *testing.T) {
	p := sample{resources: bus + subscription("s", "t", route+", metadata: {orderedby: subject}")}.write(t)
	const want = "means nothing to the sidecar; did you mean orderedBy"
	assert.Contains(t, p.lint(t), want)
	p.runUntil(t, want)
}

func TestHealthyProjectHasNoWarning(t *testing.T) {
	p := sample{
		config: "secrets: {scopes: [{storeName: vault, defaultAccess: deny}, {storeName: theirs, defaultAccess: deny}]}, components: {deny: [state.mine]}",
		resources: bus + secrets + subscription("s", "t", route+", deadLetterTopic: dead, metadata: {routingKey: a}") +
			component("theirs", "secretstores.local.env", "") + "scopes: [other]\n",
	}.write(t)
	assert.Empty(t, p.lint(t))
	assert.NotRegexp(t, "level=(warning|error)", p.runUntil(t, "dapr initialized"))
}

func TestAccessPoliciesWithMTLSHaveNoWarning(t *testing.T) {
	p := sample{
		config:    "mtls: {enabled: true}, " + fmt.Sprintf(guestPolicy, ""),
		resources: document("WorkflowAccessPolicy", "p", fmt.Sprintf(grant, "")),
	}.write(t)
	assert.Empty(t, p.lint(t))

	p = sample{config: fmt.Sprintf(guestPolicy, "")}.write(t)
	result, err := lint.CheckForCluster(nil, []string{filepath.Join(p.dir, "config.yaml")}, "")
	require.NoError(t, err)
	assert.Empty(t, result.Mistakes, "a cluster has mTLS by default")
}

// project is a directory with a run file for two apps, and the flags for the sidecar of the first.
type project struct {
	dir   string
	flags []string
}

func (s sample) write(t *testing.T) project {
	t.Helper()
	app := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(app.Close)
	address, err := url.Parse(app.URL)
	require.NoError(t, err)

	p := project{dir: t.TempDir()}
	protocol := cmp.Or(s.protocol, "http")
	p.flags = []string{"--config", filepath.Join(p.dir, "config.yaml"), "--resources-path", filepath.Join(p.dir, "resources"), "--app-protocol", protocol}
	port := ""
	if !s.noPort {
		port = ", appPort: " + address.Port()
		p.flags = append(p.flags, "--app-port", address.Port())
	}
	require.NoError(t, os.Mkdir(filepath.Join(p.dir, "resources"), 0o700))
	for name, text := range map[string]string{
		"config.yaml":      document("Configuration", "c", "{"+s.config+"}"),
		"resources/r.yaml": strings.ReplaceAll(s.resources, "APP", address.Host),
		"dapr.yaml": "version: 1\ncommon: {resourcesPaths: [resources], configFilePath: config.yaml}\napps:\n" +
			"- {appID: shop, appDirPath: ., appProtocol: " + protocol + port + "}\n- {appID: other, appDirPath: .}\n",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o600))
	}
	return p
}

func (p project) lint(t *testing.T) string {
	t.Helper()
	result, err := lint.Check(nil, []string{p.dir}, "")
	require.NoError(t, err)
	var b strings.Builder
	for _, mistake := range result.Mistakes {
		fmt.Fprintln(&b, mistake)
	}
	return b.String()
}

// runUntil runs the sidecar until its log matches the pattern, and returns the log.
func (p project) runUntil(t *testing.T, pattern string) string {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	log, ended := new(lockedbuffer.Buffer), make(chan struct{})
	env := map[string]string{"HOME": p.dir, "DAPR_SAME_USER_ONLY": "true", "DAPR_HOST_IP": "127.0.0.1"}
	go func() {
		defer close(ended)
		_ = sidecar.Main(ctx, append([]string{ // the log has the error
			"--app-id", "shop", "--dapr-http-port", "0", "--dapr-grpc-port", "0", "--enable-metrics=false", "--dapr-listen-addresses", "127.0.0.1",
		}, p.flags...), func(name string) (string, bool) { return env[name], env[name] != "" }, nil, log, log)
	}()
	defer func() {
		cancel()
		<-ended
	}()
	want := regexp.MustCompile(pattern)
	if !assert.Eventually(t, func() bool { return want.MatchString(log.String()) }, 30*time.Second, 10*time.Millisecond) {
		t.Logf("the log lacks %s:\n%s", pattern, log)
	}
	return log.String()
}
