package export_test

import (
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/export"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
)

type files = map[string]string

const (
	runFileHead = "version: 1\nname: shop\ncommon: {resourcesPaths: [resources]}\napps:\n"
	orders      = "- {appID: orders, appDirPath: ., appPort: 8080, createService: true, containerImage: \"example.com/orders:1\"}\n"
	billing     = "- {appID: billing, appDirPath: ., containerImage: \"example.com/billing:1\"}\n"
	admin       = "- {appID: admin, appDirPath: ., appPort: 8080, createService: true, containerImage: \"example.com/admin:1\"}\n"
)

func object(kind, name, rest string) string {
	return "apiVersion: dapr.io/v1alpha1\nkind: " + kind + "\nmetadata: {name: " + name + "}\n" + rest + "\n"
}

func store(name string) string {
	return object("Component", name, "spec: {type: state.sqlite, version: v1, metadata: [{name: connectionString, value: state.db}]}")
}

func secretStore(name string) string {
	return object("Component", name, "spec: {type: secretstores.local.file, version: v1, metadata: [{name: secretsFile, value: secrets.json}]}")
}

// shop is a project in a directory of its own, with its export in the sibling "out".
type shop struct {
	t        *testing.T
	dir, out string
	flags    plan.Flags
}

// newShop returns the project from which testdata/previous was exported, changed by some files.
func newShop(t *testing.T, changes files) *shop {
	t.Helper()
	root := t.TempDir()
	s := &shop{t: t, dir: filepath.Join(root, "shop"), out: filepath.Join(root, "out")}
	s.write(files{"dapr.yaml": runFileHead + orders + billing, "resources/store.yaml": store("statestore")})
	s.write(changes)
	return s
}

func (s *shop) write(changes files) {
	s.t.Helper()
	for name, content := range changes {
		path := filepath.Join(s.dir, name)
		require.NoError(s.t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(s.t, os.WriteFile(path, []byte(content), 0o644))
	}
}

func (s *shop) read(name string) string {
	s.t.Helper()
	return read(s.t, filepath.Join(s.out, name))
}

// try exports for Compose with the expressions of --set.
func (s *shop) try(set ...string) error {
	s.t.Helper()
	overrides, err := projectchart.ReadOverrides(nil, set)
	require.NoError(s.t, err)
	file, err := runfile.Source{Path: s.dir}.Read(nil)
	require.NoError(s.t, err)
	last, err := export.Recall(s.t.Context(), s.out, "shop")
	require.NoError(s.t, err)
	project, obstacles := mapping.Of(file, mapping.Options{Target: mapping.Compose, Given: overrides.Given, ExportDir: s.out})

	facts := plan.Facts{Project: project, Obstacles: obstacles, Overrides: overrides, Flags: s.flags, Namespace: project.Name, Last: last.Data}
	facts.LocalSecrets, err = project.ReadSecretFiles()
	require.NoError(s.t, err)
	_, translation, err := export.Compose{Facts: facts, Dir: s.out, Slots: last.Slots, RuntimeImage: "dapr:1"}.Plan(s.t.Context())
	if err != nil {
		return err
	}
	return translation.Write()
}

// export returns the services of an export that must succeed.
func (s *shop) export(set ...string) services {
	s.t.Helper()
	require.NoError(s.t, s.try(set...))
	var project struct{ Services map[string]any }
	require.NoError(s.t, yaml.Unmarshal([]byte(s.read("compose.yaml")), &project))
	return project.Services
}

type services map[string]any

// at returns the value at a path such as "orders environment APP_ID", or nil.
func (all services) at(path string) any {
	value, _ := helm.Values(all).Lookup(strings.Fields(path)...)
	return value
}

func annotation(name, value string) string {
	return `apps.orders.annotations.dapr\.io/` + name + "=" + value
}

func TestEachSettingHasItsEffect(t *testing.T) {
	for _, c := range []struct {
		set, path string
		want      any
	}{
		{annotation("block-shutdown-duration", "45s"), "orders-dapr command", "--dapr-block-shutdown-duration=45s"},
		{annotation("block-shutdown-duration", "45s"), "orders-dapr stop_grace_period", "55s"},
		{annotation("log-as-json", "yes"), "orders-dapr command", "--log-as-json"},
		{annotation("placement-host-address", ""), "orders-dapr command", "--placement-host-address="},
		{annotation("grpc-port", "50011"), "orders environment DAPR_GRPC_PORT", "50011"},
		{annotation("env", "GOMEMLIMIT=$200"), "orders-dapr environment GOMEMLIMIT", "$$200"},
		{annotation("env", "REGION=eu"), "orders-dapr environment DAPR_ENV_KEYS", "REGION PROJECT_POSTGRES"},
		{annotation("api-token-secret", "my-key"), "orders-dapr environment DAPR_API_TOKEN", "${SECRET_MY_KEY_TOKEN:?write it into .env}"},
		{annotation("api-token-secret", "my-key"), "orders environment DAPR_API_TOKEN", "${SECRET_MY_KEY_TOKEN:?write it into .env}"},
		{annotation("sidecar-image", "mine:1"), "orders-dapr image", "mine:1"},
		{annotation("sidecar-memory-limit", "1Ki"), "orders-dapr deploy resources limits memory", "1024"},
		{"apps.orders.annotations.team=sales", "orders labels team", "sales"},
		{annotation("app-token-secret", "own") + ",apps.orders.env.APP_API_TOKEN=mine", "orders-dapr environment APP_API_TOKEN", "mine"},
		{"apps.orders.env.SHIFT=<<", "orders environment SHIFT", "<<"},
		{"apps.orders.replicas=2", "orders-2 network_mode", "service:orders-2-network"},
		{"apps.orders.replicas=0", "orders", nil},
		{"apps.orders.imagePullPolicy=Always", "orders pull_policy", "always"},
		{"defaults.resources.limits.cpu=500m", "billing deploy resources limits cpus", "0.5"},
		{"postgres.resources.limits.memory=1G", "shop-postgres deploy resources limits memory", "1000000000"},
		{"defaults.securityContext.runAsUser=1000", "orders user", "1000"},
		{"defaults.securityContext.readOnlyRootFilesystem=true", "orders read_only", true},
		{"defaults.securityContext.capabilities.drop={ALL}", "orders cap_drop", "ALL"},
	} {
		t.Run(c.set, func(t *testing.T) {
			got := newShop(t, nil).export(c.set).at(c.path)
			if list, isList := got.([]any); isList {
				assert.Contains(t, list, c.want)
			} else {
				assert.Equal(t, c.want, got)
			}
		})
	}
}

func TestTheMergeKeyIsQuoted(t *testing.T) {
	s := newShop(t, nil)
	s.export("apps.orders.command={shift,<<}")
	assert.Contains(t, s.read("compose.yaml"), `- "<<"`)
}

func TestWhatComposeCannotDoIsRefused(t *testing.T) {
	configured := func(spec string) files {
		return files{"dapr.yaml": strings.Replace(runFileHead, "{", "{configFilePath: config.yaml, ", 1) + orders, "config.yaml": object("Configuration", "shop", "spec: "+spec)}
	}
	resource := func(kind, rest string) files { return files{"resources/more.yaml": object(kind, "more", rest)} }
	const mail = "spec: {type: bindings.http, version: v1, metadata: [{name: url, secretKeyRef: {name: mail}}]}"
	for want, c := range map[string]struct {
		changes files
		set     string
	}{
		"has mtls.enabled":                        {changes: configured("{mtls: {enabled: true}}")},
		"has accessControl.policies":              {changes: configured("{accessControl: {policies: [{appId: web, defaultAction: deny}]}}")},
		"has the feature WorkflowHistorySigning":  {changes: configured("{features: [{name: WorkflowHistorySigning, enabled: true}]}")},
		"has the name resolution kubernetes":      {changes: configured("{nameResolution: {component: kubernetes}}")},
		"has rules about its callers":             {changes: resource("WorkflowAccessPolicy", "spec: {rules: [{callers: [{appID: web}], activities: [{name: pay}]}]}")},
		"has the type secretstores.kubernetes":    {changes: resource("Component", "spec: {type: secretstores.kubernetes, version: v1}")},
		"Component more refers to a Secret":       {changes: resource("Component", mail)},
		"more refers to a Secret of Kubernetes":   {changes: resource("Component", mail+"\nauth: {secretStore: kubernetes}")},
		"HTTPEndpoint more refers to a Secret":    {changes: resource("HTTPEndpoint", "spec: {baseUrl: 'https://example.com', headers: [{name: key, secretKeyRef: {name: key}}]}")},
		"service orders-dapr, whose name":         {changes: files{"dapr.yaml": runFileHead + orders + strings.ReplaceAll(billing, "ID: billing", "ID: orders-dapr")}},
		"defaults.envSecret needs Kubernetes":     {set: "defaults.envSecret=keys"},
		"apps.orders.autoscaled needs":            {set: "apps.orders.autoscaled=true"},
		"apps.orders.pod.hostname needs":          {set: "apps.orders.pod.hostname=till"},
		"postgres.size needs":                     {set: "postgres.size=20Gi"},
		"has its own servers":                     {set: "postgres.connectionSecret=mine"},
		"cannot enforce":                          {set: "defaults.securityContext.runAsNonRoot=true"},
		"ports for 1000 replicas":                 {set: "apps.orders.replicas=1000"},
		"names the Secret keys":                   {set: annotation("env-from-secret", "KEY=keys:key")},
		"names the pod's volume certs":            {set: annotation("volume-mounts", "certs:/certs")},
		"dapr.io/wake-on-call of the app orders":  {set: annotation("wake-on-call", "true")},
		"dapr.io/enable-debug of the app orders":  {set: annotation("enable-debug", "true")},
		"names other, which the project lacks":    {set: annotation("config", "other")},
		"unknown annotation dapr.io/log-levels":   {set: annotation("log-levels", "debug")},
		"uses the port 3502, on which Compose re": {set: annotation("metrics-port", "3502")},
	} {
		t.Run(want, func(t *testing.T) {
			s := newShop(t, c.changes)
			assert.ErrorContains(t, s.try(strings.Fields(c.set)...), want)
			assert.NoDirExists(t, s.out)
		})
	}

	t.Run("not a store of the project with the name kubernetes", func(t *testing.T) {
		s := newShop(t, resource("Component", mail+"\nauth: {secretStore: kubernetes}"))
		s.write(files{"resources/secrets.yaml": secretStore("kubernetes"), "secrets.json": "{}"})
		s.export()
	})
	t.Run("all at once", func(t *testing.T) {
		err := newShop(t, configured("{mtls: {enabled: true}}")).try("defaults.envSecret=keys")
		assert.ErrorContains(t, err, "mtls")
		assert.ErrorContains(t, err, "envSecret")
	})
}

func TestOnlyTheOwnerReachesASidecar(t *testing.T) {
	s := newShop(t, nil)
	all := s.export()
	assert.Subset(t, all.at("billing-dapr command"), []any{"--dapr-listen-addresses=[::1],127.0.0.1", "--dapr-remote-http-port=3502", "--metrics-listen-address=127.0.0.1"})
	assert.Equal(t, []any{"127.0.0.1:3500:3502"}, all.at("billing-network ports"))
	assert.Equal(t, "${DAPR_API_TOKEN:?write it into .env}", all.at("billing-dapr environment DAPR_REMOTE_API_TOKEN"))
	assert.Regexp(t, `(?m)^DAPR_API_TOKEN=\w{26}$`, s.read(".env"))
	for _, app := range []string{"billing", "orders"} {
		text, err := yaml.Marshal(all[app])
		require.NoError(t, err)
		assert.NotContains(t, string(text), "DAPR_API_TOKEN")
	}
	assert.Subset(t, all.at("billing-network healthcheck test"), []any{"-Y", "off"})
}

func TestABuildHasItsContextStageAndArguments(t *testing.T) {
	s := newShop(t, files{
		"dapr.yaml":                   runFileHead + "- {appID: Orders, appDirPath: src/orders, command: [serve]}\n",
		"src/orders/build.dockerfile": "FROM base AS final\nCOPY . /app\nCMD [\"serve\"]\n",
	})
	all := s.export("apps.Orders.dockerfile=src/orders/build.dockerfile", "apps.Orders.context=src", "apps.Orders.target=final", "apps.Orders.buildArgs.PRICE=$1")
	want := map[string]any{"context": "./../shop/src", "dockerfile": "orders/build.dockerfile", "target": "final", "args": map[string]any{"PRICE": "$$1"}}
	assert.Equal(t, want, all.at("orders build"))
	assert.Contains(t, all.at("orders-dapr command"), "--app-id=Orders")
}

func TestAnAppKeepsItsPorts(t *testing.T) {
	s := newShop(t, files{"dapr.yaml": runFileHead + orders})
	first := s.export().at("orders-network ports")
	s.write(files{"dapr.yaml": runFileHead + orders + admin})
	assert.Equal(t, first, s.export().at("orders-network ports"))

	s.flags.LeaveData = true
	s.write(files{"dapr.yaml": runFileHead + admin + billing})
	all := s.export()
	assert.Equal(t, []any{"127.0.0.1:3501:3502", "127.0.0.1:8081:8080"}, all.at("admin-network ports"))
	assert.Equal(t, []any{"127.0.0.1:3502:3502"}, all.at("billing-network ports"), "a removed app's ports lead to no other")
}

// withPreviousExport gives a project the export of the previous release.
func withPreviousExport(s *shop) {
	s.t.Helper()
	require.NoError(s.t, os.CopyFS(s.out, os.DirFS("testdata/previous")))
	s.write(files{"../out/.env": "POSTGRES_PASSWORD=first\nREDIS_PASSWORD=second"})
}

func TestAnExportOfThePreviousReleaseKeepsItsData(t *testing.T) {
	s := newShop(t, files{"dapr.yaml": runFileHead + orders + billing + admin})
	withPreviousExport(s)
	all := s.export()
	assert.Equal(t, []any{"127.0.0.1:3501:3502", "127.0.0.1:8081:8080"}, all.at("orders-network ports"))
	assert.Equal(t, []any{"shop-postgres:/var/lib/postgresql/data"}, all.at("shop-postgres volumes"))
	assert.Equal(t, []any{"shop-scheduler:/var/lock"}, all.at("shop-scheduler volumes"))
	assert.Nil(t, all.at("orders-dapr environment NAMESPACE"))
	assert.Contains(t, s.read("resources/component-statestore.yaml"), "value: dapr_statestore_\n")
	assert.Regexp(t, `^POSTGRES_PASSWORD=first\nREDIS_PASSWORD=second\nPOSTGRES_OWNER_PASSWORD=\w+\n`, s.read(".env"))

	assert.Contains(t, s.read("resources/component-statestore.yaml"), "name: user\n    value: dapr\n")
	assert.Equal(t, "${POSTGRES_OWNER_PASSWORD:?write it into .env}", all.at("orders-dapr environment PROJECT_POSTGRES"))
}

func TestAnExportLeavesNoDataBehind(t *testing.T) {
	for release, exportFirst := range map[string]func(*shop){"previous": withPreviousExport, "this": func(s *shop) { s.export() }} {
		for want, changes := range map[string]files{
			"the app billing would be removed":               {"dapr.yaml": runFileHead + orders + admin},
			"the project was called shop":                    {"dapr.yaml": strings.Replace(runFileHead, "shop", "store", 1) + orders + billing},
			"postgres.tablePrefixes.ledger=dapr_statestore_": {"resources/store.yaml": store("ledger")},
		} {
			t.Run(release+"/"+want, func(t *testing.T) {
				s := newShop(t, nil)
				exportFirst(s)
				before := s.read("compose.yaml")
				s.write(changes)
				assert.ErrorContains(t, s.try(), want)
				assert.Equal(t, before, s.read("compose.yaml"))
			})
		}
		t.Run(release+"/the ways out work", func(t *testing.T) {
			s := newShop(t, nil)
			exportFirst(s)
			s.write(files{"resources/store.yaml": store("ledger")})
			s.export("postgres.tablePrefixes.ledger=dapr_statestore_")
			s.export()
			assert.Contains(t, s.read("resources/component-ledger.yaml"), "value: dapr_statestore_\n")

			require.NoError(t, os.Remove(filepath.Join(s.out, ".env")))
			assert.ErrorContains(t, s.try(), "create an empty one")
			s.write(files{"../out/.env": ""})
			s.export()
			assert.Regexp(t, `POSTGRES_PASSWORD=\w+`, s.read(".env"))
		})
	}
}

func TestAReplacedSecretTakesEffect(t *testing.T) {
	s := newShop(t, files{
		"dapr.yaml":              strings.Replace(runFileHead, "{", "{envFile: keys.env, ", 1) + orders,
		"resources/secrets.yaml": secretStore("secrets"), "secrets.json": `{"pay": "leaked", "mail": "kept"}`, "keys.env": "A='$1 \"x\"'\nB=2\n",
	})
	s.flags.UploadSecrets = true
	const revision = " labels deploy.dapr.io/secrets-revision"
	first := s.export()
	assert.Equal(t, first, s.export(), "the same secrets replace no container")

	s.write(files{"secrets.json": `{"pay": "renewed"}`, "keys.env": "B=3\n"})
	second := s.export()
	assert.NotEqual(t, first.at("orders-dapr"+revision), second.at("orders-dapr"+revision))
	assert.NotEqual(t, first.at("orders"+revision), second.at("orders"+revision))
	assert.JSONEq(t, `{"pay": "renewed", "mail": "kept"}`, s.read(".dapr/secrets.json"))
	assert.Equal(t, `A="\$1 \"x\""`+"\nB=\"3\"\n", s.read(".dapr/orders.env"))

	s.write(files{"../out/.env": ""})
	assert.NotEqual(t, second.at("orders"+revision), s.export().at("orders"+revision), "the revision is no plain checksum")
}

func TestSecretsStayOutOfGit(t *testing.T) {
	s := newShop(t, files{"resources/secrets.yaml": secretStore("secrets"), "secrets.json": `{"pay": "plum"}`})
	s.write(files{"../out/.gitignore": ".env\n!*", "../out/.dapr/mine": ""})
	s.flags.UploadSecrets = true
	s.export()
	s.export()
	assert.Equal(t, ".env\n!*\n.env\n.dapr/\n", s.read(".gitignore"))
	for _, name := range []string{".dapr-export.json", "compose.yaml"} {
		for _, line := range append(strings.Fields(s.read(".env")), "=plum") {
			_, secret, _ := strings.Cut(line, "=")
			assert.NotContains(t, s.read(name), secret)
		}
	}
	if runtime.GOOS != "windows" {
		modes := map[string]os.FileMode{".env": 0o600, ".dapr": 0o700}
		for _, name := range slices.Sorted(maps.Keys(modes)) {
			info, err := os.Stat(filepath.Join(s.out, name))
			require.NoError(t, err)
			assert.Equal(t, modes[name], info.Mode().Perm(), name)
		}
	}

	other := newShop(t, files{"../out/.env": "THEME=dark\n"})
	assert.ErrorContains(t, other.try(), "is a file of your own")
}
