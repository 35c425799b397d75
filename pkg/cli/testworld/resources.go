package testworld

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/internal/mocks"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/local"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/runner"
	"github.com/hyperdapr/dapr/pkg/internal/variables"
	"github.com/hyperdapr/dapr/pkg/nearest"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

// keptSettings has the categories whose components are replaced, and the settings, in lower case, that say how
// the sidecar uses them. All others describe a server.
var keptSettings = map[string][]string{
	"state": {
		"actorstatestore", "keyprefix", "primaryencryptionkey", "secondaryencryptionkey", "ttlinseconds",
		"outboxdiscardwhenmissingstate", "outboxinternaltopic", "outboxpublishpubsub", "outboxpublishtopic", "outboxpubsub",
	},
	"pubsub":        {"concurrencymode", "consumerid", "allowedtopics", "protectedtopics", "publishingscopes", "subscriptionscopes"},
	"lock":          {"keyprefix"},
	"configuration": nil,
}

// resources are those of the apps. The sidecars read only what is written from here, and no file of the project, so
// they cannot find a component that was not looked at.
type resources struct {
	byApp map[string][]resource.Resource
	// replaced and left have the components of byApp.
	replaced, left []*resource.Component
	// denied has the components that are left out, because the Configuration of their app denies their type.
	denied []*resource.Component
	// omitted has the components that seal has left out.
	omitted []*resource.Component
	// ports has the port of each stand-in for Redis, by the category and the name of its component. replace sets it.
	ports map[string]map[string]int
	// mocks, and the descriptions of what is mocked and of what is real without being a component, are set by isolate.
	mocks           *mocks.Set
	mocked, outside []string
}

// loadResources reads the resources of the apps. wanted has the names of the components that stay real.
func loadResources(ctx context.Context, apps []runner.RunOptions, wanted []string, warn func(format string, args ...any)) (*resources, error) {
	all, warned := &resources{byApp: make(map[string][]resource.Resource)}, make(map[string]bool)
	for i, app := range apps {
		loaded, err := resource.Disk{Folders: app.ResourcesPaths, Filter: resource.Filter{AppID: app.AppID, Namespace: namespaceOf(&apps[i])}}.Load(ctx)
		if err != nil {
			return nil, err
		}
		for _, mistake := range slices.Concat(loaded.Mistakes, loaded.Warnings) {
			if text := mistake.Error(); !warned[text] {
				warned[text] = true
				warn("%s", text)
			}
		}
		if all.byApp[app.AppID], err = all.usable(loaded.Resources, &app); err != nil {
			return nil, err
		}
		for _, c := range resource.Select[*resource.Component](all.byApp[app.AppID]) {
			switch _, replaceable := keptSettings[category(c)]; {
			case replaceable && !slices.Contains(wanted, c.Name()):
				all.replaced = append(all.replaced, c)
			case replaceable && slices.ContainsFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool { return p.EnvRef == local.BrokerURLEnv }):
				return nil, fmt.Errorf(`--real %s: this component uses the broker of "dapr run", which a test run cannot reach: `+
					"leave out the flag, or give the component the address of another broker", c.Name())
			default:
				all.left = append(all.left, c)
			}
		}
	}
	known := distinct(slices.Concat(all.replaced, all.left), (*resource.Component).Name)
	for _, name := range wanted {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("--real %s: no app has this component%s", name, nearest.Hint(name, known))
		}
	}
	return all, nil
}

// usable returns the resources that have an effect with the Configuration of an app. The sidecar
// cannot apply its list of denied types, because it sees those of the replacements.
func (r *resources) usable(all []resource.Resource, app *runner.RunOptions) (_ []resource.Resource, err error) {
	config := resource.NewConfiguration()
	if app.Config != "" {
		if config, err = resource.LoadConfigurationWith(variables.In(app.Env, app.Isolation.Env), app.Config); err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(all, func(one resource.Resource) bool {
		if c, ok := one.(*resource.Component); ok && config.Denies(c.Spec.Type, c.Spec.Version) {
			r.denied = append(r.denied, c)
			return true
		}
		return one.Head().Kind == resource.KindConfiguration // those in a folder have no effect
	}), nil
}

func category(c *resource.Component) string {
	name, _, _ := strings.Cut(c.Spec.Type, ".")
	return name
}

// distinct returns the sorted texts of the components, each once.
func distinct(all []*resource.Component, text func(*resource.Component) string) []string {
	var texts []string
	for _, c := range all {
		texts = append(texts, text(c))
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

// summary says in one line what is replaced, real and mocked.
func (r *resources) summary() string {
	list := func(texts ...[]string) string {
		all := slices.Concat(texts...)
		slices.Sort(all)
		return cmp.Or(strings.Join(slices.Compact(all), ", "), "none")
	}
	withType := func(c *resource.Component) string { return c.Name() + " (" + c.Spec.Type + ")" }
	line := fmt.Sprintf("Replaced by empty local components: %s. Real: %s.", list(distinct(r.replaced, (*resource.Component).Name)), list(distinct(r.left, withType), r.outside))
	if len(r.mocked) > 0 {
		line += " Mocked: " + list(r.mocked) + "."
	}
	if len(r.denied) > 0 {
		line += " Denied by the Configuration: " + list(distinct(r.denied, withType)) + "."
	}
	if len(r.omitted) > 0 {
		line += " Left out: " + list(distinct(r.omitted, withType)) + "."
	}
	return line
}

// replace turns the replaced components into empty local ones, whose drivers follow the clock of the world. Those with
// the same name share their data. newStore returns the port of a new stand-in for Redis.
func (r *resources) replace(newStore func() (port int, err error)) error {
	brokers := distinct(slices.DeleteFunc(slices.Clone(r.replaced), func(c *resource.Component) bool { return category(c) != "pubsub" }), (*resource.Component).Name)
	r.ports = map[string]map[string]int{"state": {}, "lock": {}, "configuration": {}}
	for _, c := range r.replaced {
		kind := category(c)
		settings := slices.DeleteFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool {
			return !slices.Contains(keptSettings[kind], strings.ToLower(p.Name))
		})
		set := func(name, text string) {
			settings = append(settings, resource.NameValuePair{Name: name, Value: new(resource.Value(text))})
		}
		driver := kind + ".redis"
		if kind == "pubsub" {
			driver = "pubsub.jetstream"
			settings = append(settings, resource.NameValuePair{Name: "natsURL", EnvRef: local.BrokerURLEnv}, resource.NameValuePair{Name: "seedKey", EnvRef: local.BrokerKeyEnv})
			set("jwt", "none")
			set("streamName", "topics")
			if len(brokers) > 1 {
				set(testapi.TopicPrefixSetting, fmt.Sprintf("pubsub%d.", slices.Index(brokers, c.Name())))
			}
		} else {
			ports := r.ports[kind]
			if ports[c.Name()] == 0 {
				port, err := newStore()
				if err != nil {
					return fmt.Errorf("replace the component %s: %w", c.Name(), err)
				}
				ports[c.Name()] = port
			}
			set("redisHost", loopback(ports[c.Name()]))
		}
		c.Spec = resource.ComponentSpec{Type: driver, Version: "v1", InitTimeout: c.Spec.InitTimeout, Metadata: settings}
	}
	return nil
}

// forDashboard returns the components with which one folder opens the data of all apps: the replacements, and the
// secret stores that have their keys.
func (r *resources) forDashboard() (all []resource.Resource) {
	for _, id := range slices.Sorted(maps.Keys(r.byApp)) {
		own := resource.Select[*resource.Component](r.byApp[id])
		for _, c := range own {
			hasKeys := slices.ContainsFunc(own, func(store *resource.Component) bool {
				return slices.Contains(r.replaced, store) && store.SecretStore("") == c.Name()
			})
			if !hasKeys && !slices.Contains(r.replaced, c) {
				continue
			}
			i := slices.IndexFunc(all, func(known resource.Resource) bool {
				other := known.(*resource.Component)
				return other.Name() == c.Name() && other.Auth == c.Auth && reflect.DeepEqual(other.Spec, c.Spec)
			})
			if i < 0 {
				shared := *c
				shared.Scopes, shared.Metadata.Namespace = nil, ""
				i, all = len(all), append(all, &shared)
			}
			all[i].Head().Scopes = append(all[i].Head().Scopes, id)
		}
	}
	return all
}

// writeResources creates a folder with these resources.
func writeResources(folder string, all []resource.Resource) error {
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	for i, r := range all {
		text, err := json.Marshal(r)
		if err == nil {
			err = os.WriteFile(filepath.Join(folder, fmt.Sprintf("%05d.yaml", i)), text, 0o600)
		}
		if err != nil {
			return fmt.Errorf("%s: copy the %s %s: %w", r.Head().Source, r.Head().Kind, r.Head().Name(), err)
		}
	}
	return nil
}
