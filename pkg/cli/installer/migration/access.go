package migration

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/installer/trial"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/security"
)

// checkWorkloads compares each app with its Configuration. It names the apps that lack middleware, and those that could no
// longer call actors, because Dapr does not apply access rules to those.
func (m *Migration) checkWorkloads(ctx context.Context, p *Plan, resources []resource.Resource) error {
	workloads, err := trial.Workloads(ctx, m.cluster, m.record.Scope)
	if err != nil {
		return err
	}
	var callers []App
	for _, w := range workloads { // also those without a pod
		callers = append(callers, App{Namespace: w.Pod.Namespace, ID: inject.AppID(w.Pod.Annotations), annotations: w.Pod.Annotations})
	}
	callers = append(callers, p.Apps...)
	checkMiddleware(callers, resources, &p.Findings)
	mtls := !isSetTo(p.values, false, "global", "mtls", "enabled")
	for _, host := range p.Apps {
		checkCallers(host, callers, resources, mtls, &p.Findings)
	}
	return nil
}

// configuration returns the app's Configuration, or nil.
func (a App) configuration(resources []resource.Resource) *resource.Configuration {
	config, _ := inject.Read(a.annotations)
	for _, c := range resource.Select[*resource.Configuration](resources) {
		if c.Namespace() == a.Namespace && c.Name() == config.Configuration {
			return c
		}
	}
	return nil
}

func (a App) speaksHTTP() bool {
	config, _ := inject.Read(a.annotations)
	return !strings.HasPrefix(strings.ToLower(config.AppProtocol), "grpc")
}

// accessControl returns the rules of an app's Configuration, and its name.
func (a App) accessControl(resources []resource.Resource) (rules resource.AccessControl, name string) {
	if c := a.configuration(resources); c != nil {
		return c.Spec.AccessControl, c.Name()
	}
	return rules, ""
}

// checkCallers asks the policy that the host's sidecar would have. Any app of its namespace may be calling its actors.
func checkCallers(host App, apps []App, resources []resource.Resource, mtls bool, f *Findings) {
	rules, configuration := host.accessControl(resources)
	policy, err := resource.AccessPolicyOf(rules, resource.AppAccessRules{HTTP: host.speaksHTTP(), Namespace: host.Namespace})
	if err != nil {
		f.problem("app %s: Configuration %s: %v", host, configuration, err)
		return
	}
	if len(host.actorTypes) == 0 || policy.AllowsAll() {
		return
	}
	trustDomains := make(map[string]string) // by caller
	for _, p := range rules.Policies {
		if cmp.Or(p.Namespace, host.Namespace) == host.Namespace {
			trustDomains[p.AppID] = p.TrustDomain
		}
	}
	for _, app := range apps {
		if app.Namespace == host.Namespace && app.ID != "" {
			own, _ := app.accessControl(resources)
			trustDomains[app.ID] = own.TrustDomain
		}
	}
	delete(trustDomains, host.ID)
	for _, actorType := range host.actorTypes {
		var denied, onPurpose []string
		for _, id := range slices.Sorted(maps.Keys(trustDomains)) {
			var caller *security.ID // only a certificate identifies it
			if mtls {
				caller = &security.ID{TrustDomain: cmp.Or(trustDomains[id], security.DefaultTrustDomain), Namespace: host.Namespace, AppID: id}
			}
			switch decision := policy.Allow(caller, "/actors/"+actorType+"/ID/method/NAME", http.MethodPut); {
			case decision.Allowed:
			case decision.ByApp && namesActors(rules, host.Namespace, id, actorType):
				onPurpose = append(onPurpose, id)
			default:
				denied = append(denied, id)
			}
		}
		if len(denied) > 0 {
			f.problem("app %s: here the access rules of the Configuration %s also apply to actors, and would deny calls of %s from %s; give each of these an operation that allows or denies PUT /actors/%[3]s/**",
				host, configuration, actorType, strings.Join(denied, ", "))
		}
		if len(onPurpose) > 0 {
			f.warn("app %s: the operations in the Configuration %s take effect, and deny calls of the actors %s from %s", host, configuration, actorType, strings.Join(onPurpose, ", "))
		}
	}
}

// namesActors reports whether an operation denies a caller the actors of a type, or all actors.
func namesActors(rules resource.AccessControl, namespace, caller, actorType string) bool {
	for _, p := range rules.Policies {
		for _, o := range p.Operations {
			name := strings.Trim(o.Name, "/*")
			isActors := strings.EqualFold(name, "actors") || strings.EqualFold(name, "actors/"+actorType)
			isCaller := p.AppID == caller && cmp.Or(p.Namespace, namespace) == namespace
			if isActors && isCaller && strings.EqualFold(o.Action, "deny") {
				return true
			}
		}
	}
	return false
}
