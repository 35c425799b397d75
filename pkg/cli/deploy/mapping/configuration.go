package mapping

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// addConfigurations returns the Configuration of each of the apps. Those with equal settings get the same name.
func (r *resources) addConfigurations() (all []*resource.Configuration) {
	all = r.loadConfigurations()
	for i, app := range r.apps {
		config := all[i]
		if r.options.Target == Compose {
			r.checkForCompose(config)
		}
		r.leaveMachine(config)
		r.checkAddresses(config)
		r.moveCallers(config.Spec.AccessControl.Policies)
		r.admitOnlyProject(config, all)
		r.hideSecretsOfResources(app, config)
		// After a rollback, an instance that the newer code has begun must wait for that code, instead of failing.
		if config.Spec.Workflow.FailsOnCodeMismatch() {
			r.warn("%s has onCodeMismatch: %s, so instances that start during a failed deployment can fail after its rollback", app.Config, config.Spec.Workflow.OnCodeMismatch)
		}
		r.addConfiguration(app, config, all[:i])
	}
	return all
}

// addConfiguration names a Configuration, and adds it unless an earlier one has the same settings.
func (r *resources) addConfiguration(app runfile.App, config *resource.Configuration, earlier []*resource.Configuration) {
	spec := r.specOf(config)
	if i := slices.IndexFunc(earlier, func(other *resource.Configuration) bool { return reflect.DeepEqual(r.specOf(other), spec) }); i >= 0 {
		config.Metadata.Name = earlier[i].Name()
		return
	}
	config.Metadata.Name = r.Name
	if len(earlier) > 0 {
		config.Metadata.Name += "-" + app.AppID
	}
	r.Values.Resources = append(r.Values.Resources, projectchart.Object{
		"apiVersion": resource.Group + "/v1alpha1", "kind": resource.KindConfiguration, "metadata": projectchart.Object{"name": config.Name()}, "spec": spec,
	})
}

// leaveMachine removes the settings that name what only this machine has, and for which the target has its own.
func (r *resources) leaveMachine(config *resource.Configuration) {
	spec := &config.Spec
	if namesThisMachine(spec.Tracing.Zipkin.EndpointAddress) {
		spec.Tracing.Zipkin.EndpointAddress = ""
	}
	if namesThisMachine(spec.Tracing.Otel.EndpointAddress) {
		spec.Tracing.Otel = resource.NewConfiguration().Spec.Tracing.Otel
	}
	if namesThisMachine(spec.MTLS.SentryAddress) {
		spec.MTLS.SentryAddress = ""
	}
	resolution := spec.NameResolution
	if hasName([]string{"mdns", "sqlite"}, resolution.Component) || namesThisMachine(fmt.Sprint(resolution.Configuration)) {
		r.warn("%s: the name resolution %s is for this machine, so the deployed apps use the default one", config.Source.File, resolution.Component)
		spec.NameResolution = resource.NameResolution{}
	}
}

// loadConfiguration reads the app's file, with the variables of the field env and of the values. The others may be secrets,
// or differ between the machines that deploy.
func (r *resources) loadConfiguration(app runfile.App) *resource.Configuration {
	if app.Config == "" {
		return resource.NewConfiguration()
	}
	config, err := resource.LoadConfiguration(func(name string) (string, bool) {
		if value, isGiven := r.givenTo(app).Env[name]; isGiven {
			return value, true
		}
		value := environ.Get(app.Env, name)
		if value == "" || slices.Contains(app.FileVariables, name) {
			r.warn("%s refers to the variable %s, which is unset when it is deployed: set it under env in the run file or in the values", app.Config, name)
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

// specOf returns the settings that differ from the defaults, as the chart takes them.
func (r *resources) specOf(config *resource.Configuration) (spec projectchart.Object) {
	var defaults projectchart.Object
	r.convert(&config.Header, config.Spec, &spec)
	r.convert(&config.Header, resource.NewConfiguration().Spec, &defaults)
	removeEqual(spec, defaults)
	return spec
}

// removeEqual removes the fields of a tree that have the same value in another one.
func removeEqual(tree, other projectchart.Object) {
	for name, value := range tree {
		inner, isTree := value.(projectchart.Object)
		otherInner, _ := other[name].(projectchart.Object)
		if reflect.DeepEqual(value, other[name]) {
			delete(tree, name)
		} else if isTree {
			removeEqual(inner, otherInner)
		}
	}
}
