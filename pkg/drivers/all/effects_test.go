package all

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// TestEverySettingHasAnEffectOrAWarning covers the drivers whose code is ours. A test claims the
// settings whose effect it shows with a line of its comment: "Settings of TYPE and TYPE: NAME, NAME."
// The code in its file must have each name as a string of its own.
func TestEverySettingHasAnEffectOrAWarning(t *testing.T) {
	tested := testedSettings(t)
	documented := documented(t, libraryDir(t))
	checked := 0
	for _, r := range drivers.Registries {
		for _, name := range r.Types() {
			typ, version, _ := strings.Cut(name, "/")
			driver := r.(interface{ DriverPackage(component.Spec) string }).DriverPackage(component.Spec{Type: typ, Version: version})
			if !strings.HasPrefix(driver, ownModule) || catalog.Canonical(typ) != typ {
				continue
			}
			if slices.Contains(readByLibrary, typ) {
				continue
			}
			covered := tested[name]
			for _, warning := range catalog.Find(typ, version).WithoutEffect() {
				covered = append(covered, warning.Setting)
			}
			about, found := documented[libraryName(typ)+"/"+version]
			if !found {
				about = documented[strings.Replace(libraryName(typ), ".http.", ".", 1)+"/v1"]
			}
			var inDapr catalog.Component
			about.addTo(&inDapr)
			assert.Empty(t, without(inDapr.Settings, covered), "%s: add a test of each setting's effect, or a warning in pkg/resource/catalog/noeffecttable.go", name)
			checked += len(inDapr.Settings)
		}
	}
	require.Greater(t, checked, 300)
}

// readByLibrary are the types whose driver wraps one of the component library, which interprets the settings.
var readByLibrary = strings.Fields(`
	bindings.alicloud.tablestore bindings.twilio.sendgrid
	bindings.aws.dynamodb bindings.aws.s3 bindings.aws.sns bindings.aws.sqs bindings.azure.eventhubs
	bindings.azure.servicebusqueues bindings.azure.storagequeues bindings.cron bindings.gcp.bucket bindings.gcp.pubsub bindings.http
	bindings.localstorage bindings.zeebe.command bindings.zeebe.jobworker configuration.azure.appconfig
	conversation.aws.bedrock conversation.echo crypto.dapr.jwks pubsub.amqp pubsub.aws.snssqs pubsub.azure.eventhubs
	pubsub.azure.servicebus.queues pubsub.azure.servicebus.topics pubsub.gcp.pubsub pubsub.pulsar
	pubsub.solace.amqp secretstores.aws.parameterstore secretstores.aws.secretmanager secretstores.azure.keyvault
	secretstores.gcp.secretmanager secretstores.hashicorp.vault secretstores.local.env state.aws.dynamodb
	state.azure.blobstorage state.azure.cosmosdb state.azure.tablestorage state.cloudflare.workerskv state.gcp.firestore
	state.memcached state.sqlite state.sqlserver`)

var claim = regexp.MustCompile(`(?m)^\s*// Settings of ([\w./ ,*-]+): (.+?)\.?$`)

// testedSettings returns the settings that tests claim, by "type/version".
func testedSettings(t *testing.T) map[string][]string {
	t.Helper()
	root := os.DirFS("../../..")
	tested := make(map[string][]string)
	read := func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.Name() == "node_modules" {
			return fs.SkipDir
		}
		isTest := strings.HasSuffix(file, "_test.go") || strings.HasSuffix(path.Dir(file), "test")
		if !isTest || entry.IsDir() || path.Ext(file) != ".go" {
			return nil
		}
		text, err := fs.ReadFile(root, file)
		if err != nil {
			return err
		}
		claims := claim.FindAllStringSubmatch(string(text), -1)
		if len(claims) == 0 {
			return nil
		}
		inputs := inputStrings(t, file, string(text))
		for _, match := range claims {
			settings := words(match[2])
			for _, setting := range settings {
				assert.True(t, inputs[strings.ToLower(setting)], "%s claims to test %s, but does not set it", file, setting)
			}
			for _, name := range words(match[1]) {
				if strings.HasPrefix(name, "nameresolution.") { // part of a Configuration, and so not in the catalog
					continue
				}
				types := typesNamed(name)
				assert.NotEmpty(t, types, "%s claims to test the unknown type %s", file, name)
				for _, typ := range types {
					tested[typ] = append(tested[typ], settings...)
				}
			}
		}
		return nil
	}
	require.NoError(t, fs.WalkDir(root, "pkg", read))
	require.NoError(t, fs.WalkDir(root, "test", read))
	return tested
}

// inputStrings returns the string literals of a Go file that can name a setting. They are in lower case, because drivers
// ignore the case. Imports, the names of subtests, and the expected values and messages of assertions set nothing.
func inputStrings(t *testing.T, name, source string) map[string]bool {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
	require.NoError(t, err)
	inputs, ignored := make(map[string]bool), make(map[ast.Expr]bool)
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.ImportSpec:
			ignored[node.Path] = true
		case *ast.CallExpr:
			for _, argument := range node.Args {
				ignored[argument] = reports(node)
			}
		case *ast.BasicLit:
			if node.Kind == token.STRING && !ignored[node] {
				text, err := strconv.Unquote(node.Value)
				require.NoError(t, err)
				inputs[strings.ToLower(text)] = true
			}
		}
	}
	return inputs
}

// reports says whether a call goes to testify or to the test itself.
func reports(call *ast.CallExpr) bool {
	function, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	owner, ok := function.X.(*ast.Ident)
	return ok && slices.Contains([]string{"assert", "require", "t"}, owner.Name)
}

func TestOnlyAnInputCountsAsASetting(t *testing.T) {
	for code, want := range map[string]bool{
		`var _ = map[string]string{"cert": pem}`:                    true,
		`func f() { require.NoError(t, open(with(s, "CERT", x))) }`: true,
		`// The certificate is in "cert".`:                          false,
		`var cert, certificate string`:                              false,
		`var _ = []string{"certificate", "the cert is wrong"}`:      false,
		`import "cert"`: false,
		`func f() { require.ErrorContains(t, err, "cert") }`: false,
		`func f() { t.Run("cert", g) }`:                      false,
	} {
		assert.Equal(t, want, inputStrings(t, "x_test.go", "package x\n"+code)["cert"], code)
	}
}

// typesNamed returns all "type/version" that a claim means. Its name can have a version, and a * for any text.
func typesNamed(name string) []string {
	pattern, version, _ := strings.Cut(name, "/")
	var types []string
	for _, c := range catalog.All() {
		hasVersion := version == "" || version == c.Version
		if hasVersion && c.Matches(pattern) {
			types = append(types, c.Type+"/"+c.Version)
		}
	}
	return types
}

// words splits a list such as "a, b and c".
func words(list string) []string {
	return strings.Fields(strings.NewReplacer(",", " ", " and ", " ").Replace(list))
}
