package mapping

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// addConfigurationOf adds the app's Configuration, unless another app has the same, and returns its name.
func (r *resources) addConfigurationOf(app runfile.App) (name string) {
	config := r.loadConfiguration(app)
	r.moveCallers(config.Spec.AccessControl.Policies)
	// The local collector of traces does not exist in a cluster.
	tracing := &config.Spec.Tracing
	if loopback.MatchString(tracing.Zipkin.EndpointAddress) {
		tracing.Zipkin.EndpointAddress = ""
	}
	if loopback.MatchString(tracing.Otel.EndpointAddress) {
		tracing.Otel = resource.NewConfiguration().Spec.Tracing.Otel
	}
	// After a rollback, an instance that the newer code has begun must wait for that code, instead of failing.
	if config.Spec.Workflow.FailsOnCodeMismatch() {
		r.warn("%s has onCodeMismatch: %s, so instances that start during a failed deployment can fail after its rollback", app.Config, config.Spec.Workflow.OnCodeMismatch)
	}

	spec, _ := r.object(config)["spec"].(map[string]any)
	defaults, _ := r.object(resource.NewConfiguration())["spec"].(map[string]any)
	removeEqual(spec, defaults)
	key, _ := json.Marshal(spec) // it was decoded from JSON
	if name, known := r.configurations[string(key)]; known {
		return name
	}
	name = r.Name
	if len(r.configurations) > 0 {
		name = fmt.Sprintf("%s-%s", r.Name, app.AppID)
	}
	r.configurations[string(key)] = name
	object := projectchart.Object{"apiVersion": resource.Group + "/v1alpha1", "kind": resource.KindConfiguration, "metadata": map[string]any{"name": name}, "spec": spec}
	r.checkPortable(&resource.Header{Kind: resource.KindConfiguration, Metadata: resource.Metadata{Name: name}, Source: resource.Source{File: app.Config, Line: 1}}, object)
	r.Values.Resources = append(r.Values.Resources, object)
	return name
}

// moveCallers removes the namespace from the policies that name an app of the project, which moves with the others. Without
// a namespace, a policy is for the one to which they are deployed.
func (r *resources) moveCallers(policies []resource.AccessPolicy) {
	for i, policy := range policies {
		isOwn := slices.ContainsFunc(r.apps, func(app runfile.App) bool { return app.AppID == policy.AppID && namespaceOf(app) == policy.Namespace })
		hasRule := slices.ContainsFunc(policies, func(other resource.AccessPolicy) bool { return other.AppID == policy.AppID && other.Namespace == "" })
		if isOwn && !hasRule {
			policies[i].Namespace = ""
		}
	}
}

// loadConfiguration reads the app's file, with the variables of the field env. The others may be secrets, or differ
// between the machines that deploy.
func (r *resources) loadConfiguration(app runfile.App) *resource.Configuration {
	if app.Config == "" {
		return resource.NewConfiguration()
	}
	config, err := resource.LoadConfigurationWith(func(name string) (string, bool) {
		value := process.Lookup(app.Env, name)
		if value == "" || slices.Contains(app.FileVariables, name) {
			r.warn("%s refers to the variable %s, which is unset in a cluster: set it under env in the run file", app.Config, name)
			return "", false
		}
		return value, true
	}, app.Config)
	if err != nil {
		r.refuse("%v", err)
		return resource.NewConfiguration()
	}
	r.report(config.Warnings)
	return config
}

// removeEqual removes the fields of a tree that have the same value in another one.
func removeEqual(tree, other map[string]any) {
	for name, value := range tree {
		inner, isTree := value.(map[string]any)
		otherInner, _ := other[name].(map[string]any)
		if reflect.DeepEqual(value, other[name]) {
			delete(tree, name)
		} else if isTree {
			removeEqual(inner, otherInner)
		}
	}
}
