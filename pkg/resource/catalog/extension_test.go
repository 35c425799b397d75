package catalog_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

// beyondDefinitions are the fields that are no extensions, although the definitions of Dapr 1.18 lack them.
var beyondDefinitions = map[string][]string{
	resource.KindConfiguration: {
		"spec.metric.workflow", "spec.metrics.workflow", // of Dapr 1.19
		"spec.httpPipeline.handlers[].version", "spec.appHttpPipeline.handlers[].version", // only in Dapr's files
	},
	resource.KindMCPServer: {"spec.middleware.beforeListTools[].mutate"}, // it is reported as a mistake
	resource.KindWorkflowAccessPolicy: {
		"spec.rules[].workflows[].requires", "spec.rules[].activities[].requires", // of Dapr 1.19
		"spec.rules[].workflows[].action", // of Dapr's preview, and without effect
	},
}

func TestEveryFieldIsDaprsOrAnExtension(t *testing.T) {
	inDapr := fieldsOfDapr(t)
	ours := make(map[string][]string)
	for kind, spec := range map[string]any{
		resource.KindComponent: resource.ComponentSpec{}, resource.KindConfiguration: resource.ConfigurationSpec{},
		resource.KindHTTPEndpoint: resource.HTTPEndpointSpec{}, resource.KindMCPServer: resource.MCPServerSpec{},
		resource.KindResiliency: resource.ResiliencySpec{}, resource.KindSubscription: resource.SubscriptionSpec{},
		resource.KindWorkflowAccessPolicy: resource.WorkflowAccessPolicySpec{},
	} {
		ours[kind] = fieldsOf("spec", reflect.TypeOf(spec))
		for _, field := range ours[kind] {
			isExcepted := catalog.Extension{Names: beyondDefinitions[kind]}.Covers(catalog.InField, kind, field)
			isDaprs := isExcepted || slices.Contains(inDapr[kind], field)
			isListed := slices.ContainsFunc(catalog.Extensions(), func(e catalog.Extension) bool { return e.Covers(catalog.InField, kind, field) })
			assert.NotEqual(t, isDaprs, isListed, "%s %s must be either Dapr's or in extensiontable.go", kind, field)
		}
	}
	for _, e := range catalog.Extensions() {
		if e.Place == catalog.InField {
			assert.Subset(t, ours[e.Of], e.Names)
		}
	}
}

// fieldsOf returns the paths of the fields below a type. A * stands for any key of a map.
func fieldsOf(path string, typ reflect.Type) (paths []string) {
	switch typ.Kind() {
	case reflect.Pointer:
		return fieldsOf(path, typ.Elem())
	case reflect.Slice:
		return fieldsOf(path+"[]", typ.Elem())
	case reflect.Map:
		return fieldsOf(path+".*", typ.Elem())
	case reflect.Struct:
		for field := range typ.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if field.Anonymous {
				paths = append(paths, fieldsOf(path, field.Type)...)
			} else if name != "" && name != "-" {
				paths = append(paths, path+"."+name)
				paths = append(paths, fieldsOf(path+"."+name, field.Type)...)
			}
		}
	default:
	}
	return paths
}

type schema struct {
	Properties                  map[string]*schema
	Items, AdditionalProperties *schema
}

func (s *schema) fields(path string) (paths []string) {
	if s == nil {
		return nil
	}
	for name, property := range s.Properties {
		paths = append(paths, path+"."+name)
		paths = append(paths, property.fields(path+"."+name)...)
	}
	return slices.Concat(paths, s.Items.fields(path+"[]"), s.AdditionalProperties.fields(path+".*"))
}

// fieldsOfDapr reads the resource definitions in Dapr's chart, by kind.
func fieldsOfDapr(t *testing.T) map[string][]string {
	t.Helper()
	dir, err := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", "{{.Dir}}", "github.com/dapr/dapr").Output()
	require.NoError(t, err)
	files, err := filepath.Glob(filepath.Join(strings.TrimSpace(string(dir)), "charts", "dapr", "crds", "*.yaml"))
	require.NoError(t, err)
	all := make(map[string][]string)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		var definition struct {
			Spec struct {
				Names    struct{ Kind string }
				Versions []struct {
					Schema struct{ OpenAPIV3Schema schema }
				}
			}
		}
		require.NoError(t, yaml.Unmarshal(text, &definition), file)
		for _, version := range definition.Spec.Versions {
			kind := definition.Spec.Names.Kind
			all[kind] = append(all[kind], version.Schema.OpenAPIV3Schema.Properties["spec"].fields("spec")...)
		}
	}
	return all
}

func TestLackingInDapr(t *testing.T) {
	const store = "kind: Component\nspec: {type: state.redis, metadata: "
	for text, want := range map[string]string{
		store + "[{name: encryptActorState, value: true}]}":                                                    "encryptActorState",
		store + "[{name: EncryptActorState, envRef: E}, {name: oldEncryptionKeys, secretKeyRef: {name: k}}]}":  "encryptActorState oldEncryptionKeys",
		store + "[{name: encryptActorState, value: 'false'}, {name: optional, value: 'true'}, 7]}":             "",
		"kind: Component\nspec: {type: secretstores.local.file, metadata: [{name: optional, value: 'true'}]}":  "optional",
		"kind: Component\nspec: {type: pubsub.mqtt, metadata: [{name: clientID, value: a}]}":                   "",
		"kind: Component\nspec: {type: vector.sqlite}":                                                         "compatible driver for vector.sqlite",
		"kind: Subscription\nspec: {metadata: {broadcast: 'true', rate: 1/1s, rawPayload: 'true'}}":            "broadcast rate",
		"kind: Subscription\nspec: {metadata: {broadcast: '\"false\"'}, routes: 7}":                            "",
		"kind: Configuration\nspec: {workflow: {activityConcurrencyLimits: [{name: a}, {perKey: {rate: 1}}]}}": "spec.workflow.activityConcurrencyLimits[].perKey",
		"kind: Configuration\nspec: {workflow: {onCodeMismatch: Fail, activityDispatchMode: hashed}}":          "",
	} {
		var object map[string]any
		require.NoError(t, yaml.Unmarshal([]byte(text), &object))
		var names []string
		for _, loss := range catalog.LackingInDapr(object) {
			name, _, _ := strings.Cut(strings.TrimPrefix(loss, "Dapr has no "), ";")
			names = append(names, name)
		}
		assert.Equal(t, want, strings.Join(names, " "), text)
	}
}
