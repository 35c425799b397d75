package mapping_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/security"
)

// decoded converts the resource of a kind and name in the values.
func decoded[T any](t *testing.T, p *mapping.Project, kind, name string) (found T) {
	t.Helper()
	for _, object := range slices.Concat(p.Values.Resources, p.Values.Postgres.Components, p.Values.Redis.Components) {
		var h resource.Header
		require.NoError(t, projectchart.Convert(object, &h))
		if h.Kind == kind && h.Name() == name {
			require.NoError(t, projectchart.Convert(object, &found))
			return found
		}
	}
	require.Failf(t, "missing", "the %s %s", kind, name)
	return found
}

func settingsOf(t *testing.T, p *mapping.Project, name string) map[string]string {
	t.Helper()
	settings := make(map[string]string)
	for _, pair := range decoded[resource.Component](t, p, resource.KindComponent, name).Spec.Metadata {
		settings[pair.Name] = string(*pair.Value)
	}
	return settings
}

func configurationOf(t *testing.T, p *mapping.Project, appID string) resource.ConfigurationSpec {
	t.Helper()
	return decoded[resource.Configuration](t, p, resource.KindConfiguration, p.Values.Apps[appID].Annotations["dapr.io/config"]).Spec
}

// These names lead to deployed data, so no row may change.
func TestEachDirectoryNamesARelease(t *testing.T) {
	for dir, want := range map[string]string{
		"shop": "shop", "a--b": "a--b", "My_Shop.API": "my-shop-api", "dapr": "dapr-project", "2024 shop": "project-2024-shop", "_": "project",
		"商店": "project-61f96c", strings.Repeat("a", 43): strings.Repeat("a", 43), strings.Repeat("a", 44): strings.Repeat("a", 36) + "-168498",
	} {
		name, err := mapping.Name(&runfile.File{Path: filepath.Join(dir, "dapr.yaml")})
		require.NoError(t, err)
		assert.Equal(t, want, name)
	}
}

func TestDataStaysWhereEarlierReleasesPutIt(t *testing.T) {
	long := strings.Repeat("s", 25)
	p, err := project(t, withResources(localBroker, redisAt("carts", "state.redis", "localhost:6380"),
		postgresAt("my-store.v2", "state.sqlite", "1.db"), postgresAt(long, "state.sqlite", "2.db")))
	require.NoError(t, err)
	assert.Empty(t, settingsOf(t, p, "carts"))
	assert.Empty(t, settingsOf(t, p, "pubsub"))
	assert.Equal(t, "dapr_my_store__v2_", settingsOf(t, p, "my-store.v2")["tablePrefix"])
	assert.Equal(t, "dapr_"+long[:17]+"_8e2411_", settingsOf(t, p, long)["tablePrefix"])

	_, err = project(t, withResources(redisAt("a", "state.redis", "localhost:6379"), redisAt("b", "state.redis", "localhost:6380")), "components.b.settings.redisDB=0")
	assert.NoError(t, err, "a value keeps the keys of two servers that were merged")
}

func TestLocalServersBecomeThoseOfTheProject(t *testing.T) {
	for _, local := range []string{
		postgresAt("c", "state.postgresql", "host=localhost user=me password=hunter2 port=5432 database=shop"),
		postgresAt("c", "state.postgres", "postgres://me:hunter2@[::1]:5433/shop?sslmode=disable"),
		postgresAt("c", "state.postgresql", "dbname=shop"),
		component("c", "search.postgresql", "{name: host, value: host.docker.internal}, {name: password, secretKeyRef: {name: db}}"),
		redisAt("c", "state.redis", "0.0.0.0:6379"),
		component("c", "state.redis", "{name: redisHost, value: host.containers.internal}, {name: redisPort, value: 6380}, {name: redisType, value: cluster}"),
	} {
		p, err := project(t, withResources(local))
		require.NoError(t, err, local)
		assert.Len(t, slices.Concat(p.Values.Postgres.Components, p.Values.Redis.Components), 1, local)
		assert.Empty(t, settingsOf(t, p, "c"), local)
	}
	for _, other := range []string{
		postgresAt("c", "state.postgresql", "host=db.example password=x"),
		postgresAt("c", "state.postgresql", "postgres://db.example/shop"),
		component("c", "state.postgresql", "{name: connectionString, value: dbname=shop}, {name: host, secretKeyRef: {name: db}}"),
	} {
		p, err := project(t, withResources(other))
		require.NoError(t, err, other)
		assert.Empty(t, p.Values.Postgres.Components, other)
	}
}

func TestResourcesArriveWhateverTheirNamespaceAndName(t *testing.T) {
	subscription := func(topic string) string {
		return document("Subscription", "{name: My_Orders}", "{pubsubname: pubsub, topic: "+topic+", routes: {default: /}}")
	}
	given := withApps("appID: a, appPort: 0, resourcesPaths: [a]", "appID: b, appPort: 0, resourcesPaths: [b]")
	given["a/all.yaml"] = subscription("one") + strings.Replace(redisAt("pubsub", "pubsub.redis", "localhost:6379"), "{name: pubsub}", "{name: pubsub, namespace: shop}", 1)
	given["b/all.yaml"] = subscription("two") + redisAt("pubsub", "pubsub.redis", "127.0.0.1")
	p, err := project(t, given)
	require.NoError(t, err)
	assert.Equal(t, []mapping.Component{{Name: "pubsub", Type: "pubsub.redis", Apps: []string{"a", "b"}}}, p.Components)
	assert.Empty(t, decoded[resource.Header](t, p, resource.KindComponent, "pubsub").Metadata.Namespace)
	assert.Equal(t, "one", decoded[resource.Subscription](t, p, resource.KindSubscription, "my-orders").Spec.Topic)
	assert.Equal(t, []string{"b"}, decoded[resource.Header](t, p, resource.KindSubscription, "my-orders-b").Scopes)
}

func TestADefaultYieldsToTheProjectsComponent(t *testing.T) {
	const forActors = `, {name: actorStateStore, value: "true"}`
	for own, want := range map[string]string{forActors: "", "": "differs from that in"} {
		dir := writeShop(t, files{
			"dapr.yaml":                             "version: 1\napps:\n- {appID: b, appDirPath: ., containerImage: b}\n- {appID: a, appDirPath: ., containerImage: a, resourcesPaths: [resources]}\n",
			"resources/a.yaml":                      component("statestore", "state.redis", "{name: redisHost, value: localhost}"+own),
			"defaults/statestore.yaml.dapr-default": component("statestore", "state.sqlite", "{name: connectionString, value: s.db}"+forActors),
		})
		p, err := read(t, dir, mapping.Options{Machine: mapping.Machine{DefaultResources: filepath.Join(dir, "defaults")}})
		if want != "" {
			assert.ErrorContains(t, err, want, "the app b would lose its workflows")
			continue
		}
		require.NoError(t, err)
		assert.Empty(t, p.Values.Postgres.Components)
		assert.True(t, slices.ContainsFunc(p.Components, func(c mapping.Component) bool { return c.ForActors && slices.Contains(c.Apps, "b") }))
	}
}

func TestAnAppFindsItsSidecarAndItsPort(t *testing.T) {
	given := withApps("appID: a, appPort: 9090, daprHTTPPort: 3602, daprGRPCPort: 60000, envFile: .env, env: {DAPR_HTTP_ENDPOINT: 'http://host.docker.internal:3602/v1.0', "+
		"DAPR_GRPC_PORT: 1, SIDECAR_PORT: 60000, COUNT: 3602, APP_API_TOKEN: mine}",
		"appID: web, appPort: 7007, appProtocol: https, command: [dotnet, run]", "appID: own, appPort: 5000, command: [dotnet, run], env: {ASPNETCORE_URLS: 'http://+:5000'}")
	given["dapr.yaml"] += "- {appID: built, appDirPath: ., appPort: 1, daprGRPCPort: 60001, command: [serve, '--dapr=localhost:60001']}\n"
	p, err := project(t, plus(given, ".env", "GRPC=localhost:60000\n"))
	require.NoError(t, err)
	apps := p.Values.Apps
	assert.Equal(t, projectchart.Texts{"DAPR_HTTP_ENDPOINT": "http://127.0.0.1:3500/v1.0", "DAPR_GRPC_PORT": "50001", "SIDECAR_PORT": "50001", "COUNT": "3602"}, apps["a"].Env)
	assert.Equal(t, "127.0.0.1:50001", p.SecretEnv["a"]["GRPC"])
	assert.Equal(t, "9091", apps["a"].Annotations["dapr.io/metrics-port"])
	assert.Equal(t, []string{"serve", "--dapr=127.0.0.1:50001"}, apps["built"].Command)
	assert.Equal(t, "http", apps["web"].Annotations["dapr.io/app-protocol"])
	assert.Contains(t, render(t, p), "http://127.0.0.1:7007")
	assert.False(t, apps["a"].AssignedPort)
	assert.False(t, apps["own"].AssignedPort)
}

func TestASidecarGetsTheVariablesThatItsResourcesRead(t *testing.T) {
	given := withApps("appID: a, appPort: 0, envFile: .env, env: {PLAIN: 'x,y', UNUSED: z}")
	given[".env"] = "FILE=hunter2\nOTHER=hunter2\n"
	given["resources/a.yaml"] = component("c", "bindings.http",
		"{name: url, envRef: PLAIN}, {name: securityToken, envRef: FILE}, {name: securityTokenHeader, envRef: GIVEN}, {name: responseTimeout, envRef: OWN}")
	set := []string{"defaults.env.GIVEN=g", `apps.a.annotations.dapr\.io/env-from-secret=OWN=s:k`}
	p, err := project(t, given, set...)
	require.NoError(t, err)
	assert.Equal(t, []string{"GIVEN", "PLAIN"}, p.Values.Apps["a"].SidecarEnv)
	assert.Equal(t, projectchart.Texts{"FILE": "shop-env-a"}, p.Values.Apps["a"].SidecarSecrets)
	manifest := render(t, p, set...)
	assert.NotContains(t, manifest, "hunter2")
	assert.Equal(t, "GIVEN=g,PLAIN=x,y,DAPR_METRICS_ASK_SERVERS=true", deployment(t, manifest, "a").Spec.Template.Annotations["dapr.io/env"])

	given["resources/a.yaml"] = component("env", "secretstores.local.env", "")
	p, err = project(t, given, "defaults.envSecret=production")
	require.NoError(t, err)
	assert.Equal(t, []string{"PLAIN", "UNUSED"}, p.Values.Apps["a"].SidecarEnv)
	assert.Equal(t, projectchart.Texts{"FILE": "production", "OTHER": "production"}, p.Values.Apps["a"].SidecarSecrets)
	assert.Equal(t, []resource.SecretsScope{{StoreName: "env", DeniedSecrets: []string{"PROJECT_POSTGRES", "PROJECT_REDIS"}}}, configurationOf(t, p, "a").Secrets.Scopes)
}

func TestAResourceMayNameTheServiceOfAnApp(t *testing.T) {
	given := withApps("appID: api, appPort: 0")
	given["resources/a.yaml"] = component("c", "bindings.http", "{name: url, value: 'http://api'}")
	for set, warns := range map[string]bool{"apps.api.service=ClusterIP": false, "apps.api.replicas=1": true} {
		p, err := project(t, given, set)
		require.NoError(t, err)
		assert.Equal(t, warns, strings.Contains(strings.Join(p.Warnings, "\n"), "without a domain"), set)
	}

	given["resources/a.yaml"] = component("c", "bindings.http", "{name: url, value: 'http://api:8000'}")
	p, err := project(t, given, "apps.api.service=ClusterIP")
	require.NoError(t, err)
	assert.Contains(t, strings.Join(p.Warnings, "\n"), "without a domain", "the Service has only port 80")
}

func TestOnlyTheProjectMayInvokeItsApps(t *testing.T) {
	given := withApps("appID: orders, appPort: 0", "appID: orders, appPort: 0", "appID: web, appPort: 0, configFilePath: web.yaml")
	dir := writeShop(t, plus(given, "web.yaml", document("Configuration", "{name: c}", "{accessControl: {trustDomain: front}}")))
	p, err := read(t, dir, mapping.Options{})
	require.NoError(t, err)
	policy, err := resource.AccessPolicyOf(configurationOf(t, p, "orders").AccessControl, resource.AppAccessRules{HTTP: true, Namespace: "staging"})
	require.NoError(t, err)
	require.Empty(t, policy.Warnings())
	for caller, allowed := range map[security.ID]bool{
		{TrustDomain: "public", Namespace: "staging", AppID: "orders"}:    true,
		{TrustDomain: "front", Namespace: "staging", AppID: "web"}:        true,
		{TrustDomain: "public", Namespace: "production", AppID: "orders"}: false,
		{TrustDomain: "public", Namespace: "default", AppID: "orders"}:    false,
		{TrustDomain: "public", Namespace: "staging", AppID: "other"}:     false,
	} {
		assert.Equal(t, allowed, policy.AllowPath(&caller, "/orders/1/approve", "POST").Allowed, caller)
	}

	p, err = read(t, dir, mapping.Options{WithoutMTLS: true})
	require.NoError(t, err)
	assert.Empty(t, configurationOf(t, p, "orders").AccessControl, "without certificates, the rules would deny every call")
	assert.Contains(t, strings.Join(p.Warnings, "\n"), "no mTLS")
}

func TestAppsCannotReadTheSecretsOfResources(t *testing.T) {
	given := withResources(component("vault", "secretstores.local.file", "{name: secretsFile, value: s.json}"),
		component("c", "state.sqlite", "{name: connectionString, value: s.db}, {name: primaryEncryptionKey, secretKeyRef: {name: key}}")+"auth: {secretStore: vault}\n",
		document("HTTPEndpoint", "{name: pay}", `{baseUrl: "https://pay.example", headers: [{name: Authorization, secretKeyRef: {name: token}}]}`))
	p, err := project(t, given)
	require.NoError(t, err)
	ofCluster := resource.SecretsScope{StoreName: "kubernetes", DeniedSecrets: []string{"token"}}
	assert.Equal(t, []resource.SecretsScope{ofCluster, {StoreName: "vault", DeniedSecrets: []string{"key"}}}, configurationOf(t, p, "orders").Secrets.Scopes)

	p, err = project(t, withConfiguration(given, "{secrets: {scopes: [{storeName: vault, defaultAccess: allow}]}}"))
	require.NoError(t, err)
	assert.Equal(t, []resource.SecretsScope{{StoreName: "vault", DefaultAccess: "allow"}, ofCluster}, configurationOf(t, p, "orders").Secrets.Scopes)
}
