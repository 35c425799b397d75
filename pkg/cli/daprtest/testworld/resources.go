package testworld

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/mocks"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/protocol/localbroker"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// resources are the components and other resources of the apps of one environment. The sidecars read only copies that
// are written from here, and no file of the project, so they cannot find a component that has escaped replacement.
type resources struct {
	byApp map[string][]resource.Resource

	// Each component that was loaded is in one of these lists, unless it is mocked, recorded or replayed.
	replaced       []*resource.Component
	realComponents []*resource.Component
	// denied has the components whose type the Configuration of their app denies.
	denied []*resource.Component
	// omitted has the components that seal has left out.
	omitted []*resource.Component

	// signsHistories is true if the Configuration of any app turns on signed histories.
	signsHistories bool

	// replacedDefaults says which files have won over the default components.
	replacedDefaults []string

	// redisPorts has the port of each embedded Redis, by the category and the name of its component. replace sets it.
	redisPorts map[string]map[string]int

	// environment.isolate sets the remaining fields.
	mocks *mocks.Set
	// These describe what is mocked, recorded and replayed, for the summary.
	mocked, recorded, replayed []string
	// otherReal describes what is real without being a component, for the summary.
	otherReal []string
}

// loadResources reads the resources of the apps. realNames has the names of the components that must not be replaced.
func loadResources(ctx context.Context, apps []runner.RunOptions, realNames []string, warn func(format string, args ...any)) (*resources, error) {
	r := &resources{byApp: make(map[string][]resource.Resource)}
	warned := make(map[string]bool) // Apps often share their files.
	for i := range apps {
		app := &apps[i]
		disk := resource.Disk{Folders: app.ResourcesPaths, Filter: resource.Filter{AppID: app.AppID, Namespace: namespaceOf(app)}}
		loaded, err := disk.Load(ctx)
		if err != nil {
			return nil, err
		}
		mistakes := slices.Concat(loaded.Mistakes, loaded.Warnings)
		for _, found := range loaded.Resources { // the sidecar gets copies without their unknown fields
			mistakes = append(mistakes, found.Head().Warnings...)
		}
		for _, mistake := range mistakes {
			text := mistake.Error()
			if !warned[text] {
				warned[text] = true
				warn("%s", text)
			}
		}
		for _, text := range loaded.Replaced {
			if !slices.Contains(r.replacedDefaults, text) {
				r.replacedDefaults = append(r.replacedDefaults, text)
			}
		}
		if err := r.addApp(app, withBrokenPolicy(loaded), realNames); err != nil {
			return nil, err
		}
	}
	known := distinct(slices.Concat(r.replaced, r.realComponents), (*resource.Component).Name)
	for _, all := range r.byApp {
		for _, one := range all {
			if isRecordable(one) { // --real exempts it from its mock, --record and --replay
				known = append(known, one.Head().Name())
			}
		}
	}
	for _, name := range realNames {
		if !slices.Contains(known, name) && !isURL(name) {
			return nil, fmt.Errorf("--real %s: no app has this component%s", name, nearest.Hint(name, known))
		}
	}
	return r, nil
}

// withBrokenPolicy returns the loaded resources, and a policy without rules if a WorkflowAccessPolicy cannot be read. The
// sidecar would apply that, but does not see the file.
func withBrokenPolicy(loaded resource.Loaded) []resource.Resource {
	if !slices.ContainsFunc(loaded.Mistakes, func(e *resource.Error) bool { return e.Kind == resource.KindWorkflowAccessPolicy }) {
		return loaded.Resources
	}
	header := resource.Header{APIVersion: "dapr.io/v1alpha1", Kind: resource.KindWorkflowAccessPolicy, Metadata: resource.Metadata{Name: "unreadable-policy"}}
	return append(loaded.Resources, &resource.WorkflowAccessPolicy{Header: header, Spec: map[string]any{}})
}

// addApp adds the resources of an app, and decides which of its components are replaced.
func (r *resources) addApp(app *runner.RunOptions, loaded []resource.Resource, realNames []string) error {
	effective, err := r.applyConfiguration(app, loaded)
	if err != nil {
		return err
	}
	r.byApp[app.AppID] = effective
	for _, c := range resource.Select[*resource.Component](effective) {
		switch {
		case !isReplaceable(c):
			r.realComponents = append(r.realComponents, c)
		case !slices.Contains(realNames, c.Name()):
			r.replaced = append(r.replaced, c)
		case usesLocalBroker(c):
			return fmt.Errorf(`--real %s: this component uses the broker of "dapr run", which a test run cannot reach: `+
				"leave out the flag, or give the component the address of another broker", c.Name())
		default:
			r.realComponents = append(r.realComponents, c)
		}
	}
	return nil
}

// applyConfiguration returns the resources that have an effect with the Configuration of an app, and records the denied
// components. The sidecar cannot apply the list of denied types itself, because it sees the types of the replacements.
func (r *resources) applyConfiguration(app *runner.RunOptions, all []resource.Resource) ([]resource.Resource, error) {
	config := resource.NewConfiguration()
	if app.Config != "" {
		var err error
		config, err = resource.LoadConfiguration(resource.EnvIn(app.Env, app.Isolation.Env), app.Config)
		if err != nil {
			return nil, err
		}
	}
	r.signsHistories = r.signsHistories || config.FeatureEnabled("WorkflowHistorySigning")
	var effective []resource.Resource
	for _, one := range all {
		c, isComponent := one.(*resource.Component)
		if isComponent && config.Denies(c.Spec.Type, c.Spec.Version) {
			r.denied = append(r.denied, c)
			continue
		}
		// A Configuration in a directory of resources has no effect.
		if one.Head().Kind != resource.KindConfiguration {
			effective = append(effective, one)
		}
	}
	return effective, nil
}

// usesLocalBroker reports whether a component connects to the broker of "dapr run".
func usesLocalBroker(c *resource.Component) bool {
	return slices.ContainsFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool { return p.EnvRef == localbroker.URLVariable })
}

// category returns the first part of a component's type, such as "state".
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

// seal leaves out all resources that lead out of the environment, except for the secret stores in realNames.
func (r *resources) seal(realNames []string) error {
	if slices.ContainsFunc(realNames, isURL) {
		return errors.New("--real: only a secret store can stay real, and not a URL")
	}
	for _, c := range r.realComponents {
		switch {
		case !slices.Contains(realNames, c.Name()):
			r.omitted = append(r.omitted, c)
		case category(c) == "binarystore":
			return fmt.Errorf("--real %s: leave out the flag: a check reads the app's binary stores by default, and never writes to them", c.Name())
		case category(c) != "secretstores":
			return fmt.Errorf("--real %s: only a secret store can stay real, and this is a %s", c.Name(), c.Spec.Type)
		}
	}
	r.realComponents = slices.DeleteFunc(r.realComponents, func(c *resource.Component) bool { return slices.Contains(r.omitted, c) })
	// The secret stores may be left out, and an empty store needs no encryption.
	for _, c := range r.replaced {
		c.Spec.Metadata = slices.DeleteFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool {
			return p.SecretKeyRef != nil || slices.Contains(encryptionSettings, strings.ToLower(p.Name))
		})
	}
	for id, all := range r.byApp {
		r.byApp[id] = slices.DeleteFunc(all, func(one resource.Resource) bool {
			c, isComponent := one.(*resource.Component)
			return !isComponent || slices.Contains(r.omitted, c)
		})
	}
	return nil
}

// addBinaryStores gives an app a replaced binary store for each name that none of its components has.
func (r *resources) addBinaryStores(appID string, names []string) {
	declared := distinct(resource.Select[*resource.Component](r.byApp[appID]), (*resource.Component).Name)
	for _, name := range names {
		if slices.Contains(declared, name) {
			continue
		}
		c := &resource.Component{
			Header: resource.Header{APIVersion: "dapr.io/v1alpha1", Kind: resource.KindComponent, Metadata: resource.Metadata{Name: name}},
			Spec:   resource.ComponentSpec{Type: fileDrivers["binarystore"].driver},
		}
		r.replaced = append(r.replaced, c)
		r.byApp[appID] = append(r.byApp[appID], c)
	}
}

// summary says in one line what is replaced, real and mocked.
func (r *resources) summary() string {
	replacedNames := distinct(r.replaced, (*resource.Component).Name)
	allReal := slices.Concat(distinct(r.realComponents, nameAndType), r.otherReal)
	line := fmt.Sprintf("Replaced by empty local components: %s. Real: %s.", sortedList(replacedNames), sortedList(allReal))
	if len(r.mocked) > 0 {
		line += " Mocked: " + sortedList(r.mocked) + "."
	}
	if len(r.recorded) > 0 {
		line += " Real and recorded: " + sortedList(r.recorded) + "."
	}
	if len(r.replayed) > 0 {
		line += " Replayed: " + sortedList(r.replayed) + "."
	}
	if len(r.denied) > 0 {
		line += " Denied by the Configuration: " + sortedList(distinct(r.denied, nameAndType)) + "."
	}
	if len(r.omitted) > 0 {
		line += " Left out: " + sortedList(distinct(r.omitted, nameAndType)) + "."
	}
	return line
}

func nameAndType(c *resource.Component) string { return c.Name() + " (" + c.Spec.Type + ")" }

// sortedList joins the distinct texts with commas. It returns "none" for an empty list.
func sortedList(texts []string) string {
	sorted := slices.Sorted(slices.Values(texts))
	sorted = slices.Compact(sorted)
	return cmp.Or(strings.Join(sorted, ", "), "none")
}

// writeResources creates a directory with these resources.
func writeResources(directory string, all []resource.Resource) error {
	if err := os.MkdirAll(directory, 0o700); err != nil {
		return err
	}
	for i, r := range all {
		file := filepath.Join(directory, fmt.Sprintf("%05d.yaml", i))
		if err := writeJSONFile(file, r); err != nil {
			return fmt.Errorf("%s: copy the %s %s: %w", r.Head().Source, r.Head().Kind, r.Head().Name(), err)
		}
	}
	return nil
}
