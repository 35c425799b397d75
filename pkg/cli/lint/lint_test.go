package lint_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/lint"
)

// component returns a component of the type. The rest is added at the end.
func component(name, typ, metadata, rest string) string {
	return "apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: " + name + "}\nspec:\n  type: " + typ + "\n  metadata: " + metadata + "\n" + rest
}

// check writes the files into the current directory and returns the mistakes there, one per line.
func check(t *testing.T, files map[string]string) string {
	t.Helper()
	t.Chdir(t.TempDir())
	for path, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
	result, err := lint.Check(nil, []string{"."}, "")
	require.NoError(t, err)
	var b strings.Builder
	for _, m := range result.Mistakes {
		if m.Harmless {
			b.WriteString("warning: ")
		}
		b.WriteString(m.Error() + "\n")
	}
	return b.String()
}

func TestComponents(t *testing.T) {
	const redis = "[{name: redisHost, value: h}]"
	for _, tt := range []struct{ name, text, want string }{
		{"good", component("s", "state.redis", redis, ""), ""},
		{"type", component("s", "state.redys", redis, ""), "c.yaml:5: spec.type: no driver for type state.redys; did you mean state.redis?\n"},
		{"pluggable type", component("s", "state.mystore", redis, ""), "warning: c.yaml:5: spec.type: no driver for type state.mystore, so it must be a pluggable component\n"},
		{"type that cannot be pluggable", component("s", "lock.mine", redis, ""), "c.yaml:5: spec.type: no driver for type lock.mine; known types: lock.redis\n"},
		{"version", component("s", "state.redis", redis, "  version: v2\n"), "c.yaml:5: spec.type: type state.redis has no version v2; use v1\n"},
		{"setting", component("s", "state.redis", "[{name: redisHost, value: h}, {name: redisPasword}]", ""), "warning: c.yaml:6: spec.metadata[1].name: state.redis does not use redisPasword; did you mean redisPassword?\n"},
		{"strange setting", component("s", "state.redis", "[{name: redisHost, value: h}, {name: colour}]", ""), "warning: c.yaml:6: spec.metadata[1].name: state.redis does not use colour\n"},
		{"missing setting", component("s", "state.redis", "[]", ""), "c.yaml:6: spec.metadata: state.redis needs redisHost\n"},
		{"field", component("s", "state.redis", redis, "spek: {}\n"), "warning: c.yaml:7: spek: unknown field; did you mean spec?\n"},
		{"same name", component("s", "state.redis", redis, "---\n") + component("s", "state.in-memory", "[]", ""), `c.yaml:10: metadata.name: another Component is also named "s", at c.yaml:3; rename one of them` + "\n"},
		{"same name for another app", component("s", "state.redis", redis, "scopes: [a]\n---\n") + component("s", "state.in-memory", "[]", "scopes: [b]\n"), ""},
		{"other API group", "apiVersion: v1\nkind: Secret\n", ""},
		{"template", "apiVersion: dapr.io/v1alpha1\n{{ if }}\n", ""},
	} {
		t.Run(tt.name, func(t *testing.T) { require.Equal(t, tt.want, check(t, map[string]string{"c.yaml": tt.text})) })
	}
}

func TestMisplacedScopes(t *testing.T) {
	for text, meant := range map[string]string{
		component("s", "state.in-memory", "[]", "  scopes: [a]\n"):                                           "scopes",
		component("s", "state.in-memory", "[]", "  scope: [a]\n"):                                            "scopes",
		component("s", "state.in-memory", "[]", "  Scopes: [a]\n"):                                           "scopes",
		component("s", "state.in-memory", "[{name: keyPrefix, value: none, scopes: [a]}]", ""):               "scopes",
		component("s", "state.in-memory", "[]", "  color: red\n"):                                            "",
		component("s", "state.in-memory", "[]", "auth: {scopes: [a]}\n"):                                     "scopes",
		document("Subscription", "s", "spec: {pubsubname: p, topic: t, routes: {default: /e}, scopes: [a]}"): "scopes",
		component("s", "state.in-memory", "[]", "  scopes: [a]\nscopes: [a]\n"):                              "",
		document("Configuration", "c", "spec: {scopes: [a]}"):                                                "",
	} {
		file := filepath.Join(t.TempDir(), "c.yaml")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		result, err := lint.Check(nil, []string{file}, "")
		require.NoError(t, err)
		require.Len(t, result.Mistakes, 1, text)
		require.Equal(t, meant, result.Mistakes[0].Meant, text)
		require.Equal(t, meant == "", result.Mistakes[0].Harmless, "whether a sidecar loads %s", text)
	}
}

func TestSecrets(t *testing.T) {
	password := func(secret string) string {
		return component("s", "state.redis", "[{name: redisHost, value: h}, {name: redisPassword, secretKeyRef: {name: "+secret+"}}]", "auth: {secretStore: file}\n")
	}
	store := component("file", "secretstores.local.file", "[{name: secretsFile, value: secrets.json}]", "")
	const secrets = `{"plain": "1", "redis": {"password": "2", "all": [1, 2]}}`
	for _, name := range []string{"plain", "redis:password", "redis:all:1"} {
		require.Empty(t, check(t, map[string]string{"a/s.yaml": password(name), "a/file.yaml": store, "secrets.json": secrets}), name)
	}
	require.Equal(t, "warning: a/s.yaml:6: spec.metadata[1].secretKeyRef.name: the secret store file has no secret \"redis:user\"\n",
		check(t, map[string]string{"a/s.yaml": password("redis:user"), "a/file.yaml": store, "secrets.json": secrets}))
	require.Equal(t, "a/s.yaml:7: auth.secretStore: there is no secret store \"file\": add a component of a type \"secretstores.…\" with this name\n",
		check(t, map[string]string{"a/s.yaml": password("plain")}))
	require.Equal(t, "warning: a/file.yaml:6: spec.metadata[0].value: secretsFile: secrets.json does not exist; the path is relative to the directory in which \"dapr run\" starts\n",
		check(t, map[string]string{"a/s.yaml": password("plain"), "a/file.yaml": store}))
}

func TestSecretsAreLookedUpAsInTheSidecar(t *testing.T) {
	const multiValued = ", {name: multiValued, value: 'true'}"
	for _, c := range []struct{ ref, settings, want string }{
		{"name: redis, key: password", multiValued, ""},
		{"name: plain", multiValued, ""},
		{"name: redis, key: password", ", {name: multiValued, envRef: MULTI}", ""},
		{"name: redis, key: password", "", `secretKeyRef.name: the secret store file has no secret "redis"`},
		{"name: 'redis:password'", multiValued, `secretKeyRef.name: the secret store file has no secret "redis:password"`},
		{"name: redis, key: pasword", multiValued, `secretKeyRef.key: the secret store file has no key "pasword" in the secret "redis"`},
		{"name: plain, key: password", "", `secretKeyRef.key: the secret store file has no key "password" in the secret "plain"`},
	} {
		got := check(t, map[string]string{
			"a/s.yaml":     component("s", "state.redis", "[{name: redisHost, value: h}, {name: redisPassword, secretKeyRef: {"+c.ref+"}}]", "auth: {secretStore: file}\n"),
			"a/file.yaml":  component("file", "secretstores.local.file", "[{name: secretsFile, value: secrets.json}"+c.settings+"]", ""),
			"secrets.json": `{"plain": "1", "redis": {"password": "2"}}`,
		})
		if c.want == "" {
			require.Empty(t, got, c)
		}
		require.Contains(t, got, c.want, c)
	}
}

func TestRunFile(t *testing.T) {
	files := map[string]string{
		"dapr.yaml": "version: 1\napps:\n- appID: orders\n  appDirPath: .\n  comand: [x]\n",
		"c.yaml":    component("s", "state.in-memory", "[]", "scopes: [order, orders]\n"),
	}
	require.Equal(t, "warning: c.yaml:7: scopes[0]: no run file has an app \"order\"; did you mean orders?\n"+
		"warning: dapr.yaml: no app loads c.yaml: move it to a directory that resourcesPaths names\n"+
		"warning: dapr.yaml:5: apps[0].comand: unknown field; did you mean command?\n", check(t, files))
}

func TestPolicies(t *testing.T) {
	resiliency := func(name, spec string) string {
		return "apiVersion: dapr.io/v1alpha1\nkind: Resiliency\nmetadata: {name: " + name + "}\nspec:\n  " + spec + "\n"
	}
	require.Equal(t, "warning: b.yaml:5: spec.targets.apps.shop.retry: there is no policy \"oftn\"; did you mean often?\n", check(t, map[string]string{
		"a.yaml": resiliency("policies", "policies: {timeouts: {short: 1s}, retries: {often: {policy: constant}}}"),
		"b.yaml": resiliency("targets", "targets: {apps: {shop: {retry: oftn, timeout: short}}, components: {db: {outbound: {retry: often}}}}"),
	}))
}

func TestPipelines(t *testing.T) {
	handlers := "[{name: a, type: middleware.http.ratelimt}, {name: b, type: middleware.http.ratelimit}, {name: limit, type: middleware.http.ratelimit}]"
	require.Equal(t, "config.yaml:4: spec.httpPipeline.handlers[0].type: no driver for type middleware.http.ratelimt; did you mean middleware.http.ratelimit?\n"+
		"warning: config.yaml:4: spec.httpPipeline.handlers[1].name: no file has a component \"b\" of the type middleware.http.ratelimit\n", check(t, map[string]string{
		"config.yaml": "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: config}\nspec: {httpPipeline: {handlers: " + handlers + "}}\n",
		"limit.yaml":  component("limit", "middleware.http.ratelimit", "[{name: maxRequestsPerSecond, value: 1}]", ""),
	}))
}

func TestNameResolution(t *testing.T) {
	with := func(name string) map[string]string {
		return map[string]string{"config.yaml": "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: config}\nspec: {nameResolution: {component: " + name + "}}\n"}
	}
	require.Empty(t, check(t, with("consul")))
	require.Contains(t, check(t, with("konsul")), `config.yaml:4: spec.nameResolution.component: no name resolution "konsul"; use one of consul, dns`)
}

// A file that cannot be read does not hide the mistakes in others.
func TestUnreadableFile(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Symlink("nothing", "a.yaml"))
	require.NoError(t, os.WriteFile("b.yaml", []byte(component("s", "state.redys", "[]", "")), 0o600))
	result, err := lint.Check(nil, []string{"."}, "")
	require.NoError(t, err)
	require.Len(t, result.Mistakes, 2)
	require.Equal(t, "a.yaml: cannot be read: no such file or directory", result.Mistakes[0].Error())
}

func TestPathDoesNotExist(t *testing.T) {
	_, err := lint.Check(nil, []string{"nothing"}, "")
	require.ErrorIs(t, err, os.ErrNotExist)
}

func TestAConfigurationGetsTheVariablesOfItsSidecar(t *testing.T) {
	const spec = "spec:\n  tracing:\n    samplingRate: ${RATE}\n  metrics:\n    enabled: $METRICS\n"
	for _, header := range []string{"", "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: c}\n"} {
		require.NotEmpty(t, check(t, map[string]string{
			"config.yaml": header + spec,
			"dapr.yaml":   "version: 1\napps:\n- {appID: shop, appDirPath: ., configFilePath: config.yaml, command: [x], env: {RATE: '0.5'}}\n",
		}), "METRICS is not set")
		result, err := lint.Check([]string{"RATE=never", "METRICS=false"}, []string{"."}, "")
		require.NoError(t, err)
		require.Empty(t, result.Mistakes)
	}
}

func TestSettingsThatProtectData(t *testing.T) {
	got := check(t, map[string]string{
		"k.yaml": component("k", "pubsub.kafka", "[{name: brokers, value: b}, {name: consumerTransactionsEnabled, value: 'true'}]", ""),
		"p.yaml": component("p", "pubsub.pulsar", "[{name: host, value: h}]", ""),
		"s.yaml": "apiVersion: dapr.io/v2alpha1\nkind: Subscription\nmetadata: {name: s}\n" +
			"spec: {pubsubname: p, topic: t, routes: {default: /t}, metadata: {topicsPattern: 't.*'}}\n",
	})
	require.Regexp(t, `(?m)^k.yaml:6: .* does not implement consumerTransactionsEnabled`, got)
	require.Regexp(t, `(?m)^s.yaml:4: spec.metadata: pubsub.pulsar does not implement topicsPattern`, got)
}

func TestDefaultsAreCheckedAndYield(t *testing.T) {
	got := check(t, map[string]string{"a.yaml": component("s", "state.in-memory", "[]", ""), "s.yaml.dapr-default": component("s", "state.redis", "[]", "")})
	require.Equal(t, "s.yaml.dapr-default:6: spec.metadata: state.redis needs redisHost\n", got)
}
