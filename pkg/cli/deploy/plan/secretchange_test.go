package plan_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
)

func TestAChangeOfANestedSecret(t *testing.T) {
	store := mapping.SecretStores(version{}.facts(t).Project.Values)[0]
	for _, c := range []struct {
		before, key string
		value       *string
		// after is the file, or else a part of the error.
		after string
	}{
		{``, "a", new("1"), `{"a":"1"}`},
		{`{"n":1.50}`, "db:password", new("1"), `{"db":{"password":"1"},"n":1.50}`},
		{`{"db":{"user":"u","password":"0"},"db:password":"0"}`, "db:password", new("1"), `{"db":{"password":"1","user":"u"}}`},
		{`{"a": "1"}`, "a", new("1"), `{"a": "1"}`},
		{`{"keys":["a","b"]}`, "keys:0", nil, `{"keys":{"1":"b"}}`},
		{`{"keys":["a"]}`, "keys:1", new("b"), `{"keys":{"0":"a","1":"b"}}`},
		{`{"db":{"password":"0"}}`, "db:password", nil, `{}`},
		{`{"db":{"password":"0"}}`, "db", new("1"), "db is a group of secrets"},
		{`{"db":{"password":"0"}}`, "db", nil, "db is a group of secrets"},
		{`{"db":"0"}`, "db:password", new("1"), "db is a secret"},
		{`{"db":"0"}`, "other", nil, "no such secret"},
		{`{"db":hunter2}`, "db", new("1"), "is damaged"},
		{`{}`, "db", new(strings.Repeat("x", 1<<20)), "more than the 1 MiB"},
	} {
		data, err := plan.SecretChange{Key: c.key, Store: store, Value: c.value}.Apply(map[string][]byte{"secrets.json": []byte(c.before)})
		if !strings.HasPrefix(c.after, "{") {
			require.ErrorContains(t, err, c.after)
			assert.NotContains(t, err.Error(), "hunter2")
		} else if assert.NoError(t, err, c.before) {
			assert.Equal(t, c.after, string(data["secrets.json"]))
		}
	}
}

const paymentBinding = `apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: pay}
spec: {type: bindings.http, version: v1, metadata: [{name: url, value: "https://pay.example.com"}, {name: securityToken, secretKeyRef: {name: stripe}}]}
auth: {secretStore: secrets}
scopes: [billing]
`

func withSecrets(facts plan.Facts, password, file string) plan.Facts {
	facts.Cluster.Secrets["shop-passwords"] = plan.Secret{Data: map[string][]byte{"postgres": []byte(password)}}
	facts.Cluster.Secrets["shop-files"] = plan.Secret{Data: map[string][]byte{"secrets.json": []byte(file)}}
	return facts
}

func TestOnlyTheAppsThatCanReadASecretRestart(t *testing.T) {
	secrets := component("secrets", "secretstores.local.file", is("secretsFile", "secrets.json"))
	configured := func(scope string) files {
		return files{
			"dapr.yaml":   strings.Replace(runFile("shop", "orders", "billing"), "appID: orders,", "appID: orders, configFilePath: config.yaml,", 1),
			"config.yaml": "{apiVersion: dapr.io/v1alpha1, kind: Configuration, metadata: {name: c}, spec: {secrets: {scopes: [{storeName: secrets, " + scope + "}]}}}",
		}
	}
	for name, c := range map[string]struct {
		files    files
		restarts string
	}{
		"no scope":            {nil, "billing orders"},
		"the store's scopes":  {files{"resources/secrets.yaml": secrets + "scopes: [orders]\n"}, "orders"},
		"a denied secret":     {configured("deniedSecrets: [stripe]"), "billing"},
		"another is allowed":  {configured("allowedSecrets: [mail]"), "billing"},
		"it is allowed":       {configured("defaultAccess: deny, allowedSecrets: [stripe]"), "billing orders"},
		"a denied store":      {configured("defaultAccess: deny"), "billing"},
		"a Component uses it": {files{"resources/pay.yaml": paymentBinding}, "billing"},
	} {
		facts := version{files: c.files}.facts(t)
		before := mustPlan(t, withSecrets(facts, "p", `{"stripe": "1", "mail": "1"}`)).Values.Apps
		after := mustPlan(t, withSecrets(facts, "p", `{"mail":"1","stripe":"2"}`)).Values.Apps
		restarts := slices.DeleteFunc(slices.Sorted(maps.Keys(after)), func(id string) bool { return before[id].EnvRevision == after[id].EnvRevision })
		assert.Equal(t, c.restarts, strings.Join(restarts, " "), name)
	}
}

func TestTheRevisionOfSecretsCannotBeComputedWithoutThePassword(t *testing.T) {
	facts := version{}.facts(t)
	first := mustPlan(t, withSecrets(facts, "p", `{"pin": "1234"}`))
	second := mustPlan(t, withSecrets(facts, "q", `{"pin": "1234"}`))
	require.NotEqual(t, first.Values.Apps["orders"].EnvRevision, second.Values.Apps["orders"].EnvRevision)
}

func TestADeploymentNamesTheSecretsThatAnEnvironmentLacks(t *testing.T) {
	local := files{"secrets.json": `{"stripe": "sk_test", "db": {"password": "sk_test"}, "mail": "sk_test"}`, "app.env": "TOKEN=sk_test\n"}
	facts := withSecrets(version{files: local, set: "apps.billing.env.TOKEN=x"}.facts(t), "p", `{"mail": "live"}`)
	facts.Project.Values.Environment = "production"
	p := mustPlan(t, facts)
	warnings := strings.Join(p.Warnings, "\n")
	assert.Contains(t, warnings, `production lacks secrets of the store secrets: db:password, stripe. Set each with "dapr secrets set -e production KEY"`)
	assert.Contains(t, warnings, `TOKEN. Set it with "dapr secrets set -e production TOKEN --app-id orders"`)
	assert.NotContains(t, warnings, "--app-id billing")
	assert.NotContains(t, warnings, "sk_test")
	assert.Empty(t, p.Uploads)

	facts = version{files: files{"resources/pay.yaml": paymentBinding}}.facts(t)
	facts.Project.Values.Environment = "production"
	_, err := plan.Of(t.Context(), facts)
	require.ErrorContains(t, err, `without which a Component fails: stripe. Set it with "dapr secrets set -e production stripe"`)
}

// TestStoredValuesRenderWhatTheWorkingTreeWould shows that a deployment after a changed secret restarts nothing.
func TestStoredValuesRenderWhatTheWorkingTreeWould(t *testing.T) {
	v := version{
		files: files{"app.env": "TOKEN=test\n", "resources/env.yaml": component("env", "secretstores.local.env")},
		set: `defaults.replicas=2 apps.orders.replicas=3 defaults.resources.requests.cpu=null defaults.annotations.dapr\.io/log-level=debug ` +
			"components.pubsub.settings.maxRetries=5 imagePullSecrets={mine} networkPolicy=false",
	}
	first := mustPlan(t, v.facts(t))
	tree := v.after(t, first)
	tree.Cluster.Secrets["shop-env-orders"] = plan.Secret{Data: map[string][]byte{"TOKEN": []byte("live")}}
	want := mustPlan(t, tree)
	require.NotEqual(t, want.Manifest, first.Manifest)

	stored, err := plan.Stored("shop", "shop", first.Values, first.Values)
	require.NoError(t, err)
	stored.Cluster = tree.Cluster
	stored.Last = tree.Last
	got := mustPlan(t, stored)
	require.Equal(t, want.Manifest, got.Manifest)
	require.Equal(t, want.Tree, got.Tree)
}

func TestAChangedLoginRestartsTheApps(t *testing.T) {
	facts := version{set: "postgres.connectionSecret=database"}.facts(t)
	revisionWith := func(login string) string {
		facts.Cluster.Secrets["database"] = plan.Secret{Data: map[string][]byte{"connectionString": []byte(login)}}
		return mustPlan(t, withSecrets(facts, "p", `{}`)).Values.Apps["orders"].EnvRevision
	}
	assert.NotEqual(t, revisionWith("password=old"), revisionWith("password=new"))
}
