package appstate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// Machine is the Site of a self-hosted app.
type Machine struct {
	run runner.RunOptions
	// namespace is the value of NAMESPACE, which may be empty.
	namespace string
	stores    []*resource.Component
	warn      func(format string, args ...any)
	sidecar   *runner.PrivateSidecar
}

// NewMachine returns the site of the app that "dapr run" would start with the options.
func NewMachine(ctx context.Context, run runner.RunOptions, warn func(format string, args ...any)) (*Machine, error) {
	run.Command, run.Watch = nil, nil // the app's program and files need not exist
	run.Isolation.Args = []string{"--" + stateapi.ModeFlag, "--strict-components"}
	if err := run.Complete(); err != nil {
		return nil, err
	}
	m := &Machine{run: run, namespace: environ.Get(run.Env, "NAMESPACE"), warn: warn}
	loaded := load(ctx, run.ResourcesPaths, run.AppID, m.namespace)
	for _, c := range loaded.Ignored {
		// A sidecar starts without such a component, so a backup would lack a whole store.
		if c.Type == "" || isStateStore(c.Type) {
			return nil, fmt.Errorf("correct this resource first, because it may be a state store of the app: %s", c.Reason)
		}
	}
	m.stores = stateStores(loaded)
	return m, nil
}

// Namespace returns the namespace of the app.
func (m *Machine) Namespace() string { return cmp.Or(m.namespace, "default") }

// ComponentFile returns the path of the file that defines a store, or "".
func (m *Machine) ComponentFile(store string) string {
	for _, c := range m.stores {
		if c.Name() == store {
			return c.Source.File
		}
	}
	return ""
}

// Writers implements Site. It compares the key prefixes in the components' files, because apps on one machine can have
// different stores with one name, and one store under different names.
func (m *Machine) Writers(ctx context.Context, sharedStores []string) ([]Writer, error) {
	running, err := instances.List(m.run.Layout.Instances())
	if err != nil {
		return nil, err
	}
	var writers []Writer
	for _, i := range running {
		name := fmt.Sprintf("the app %s (sidecar %d)", i.AppID, i.PID)
		if !m.isApp(i) {
			store := m.storeSharedWith(ctx, i, sharedStores)
			if store == "" {
				continue
			}
			name = fmt.Sprintf("the app %s (sidecar %d, which has the key prefix of %s)", i.AppID, i.PID, store)
		}
		w := Writer{Name: name, Stop: "dapr stop " + i.AppID}
		if namespace := cmp.Or(i.Namespace, "default"); i.AppID == m.run.AppID && namespace != m.Namespace() {
			w.OtherNamespace = namespace
		}
		writers = append(writers, w)
	}
	return writers, nil
}

// isApp reports whether a sidecar has the site's app ID and namespace.
func (m *Machine) isApp(i instances.Instance) bool {
	return i.AppID == m.run.AppID && cmp.Or(i.Namespace, "default") == m.Namespace()
}

// storeSharedWith returns the name of a store in which another sidecar may use the app's keys, or "". Only the types
// and the prefixes are compared, because many connection strings lead to one database.
func (m *Machine) storeSharedWith(ctx context.Context, other instances.Instance, sharedStores []string) string {
	for _, theirs := range stateStores(load(ctx, other.Settings.Folders, other.AppID, other.Namespace)) {
		for _, ours := range m.stores {
			prefix := keyPrefix(ours, m.run.AppID, m.namespace)
			// Another app can also name this app's ID as its prefix.
			exposed := prefix == m.run.AppID || slices.Contains(sharedStores, ours.Name())
			if exposed && ours.Spec.Type == theirs.Spec.Type && prefix == keyPrefix(theirs, other.AppID, other.Namespace) {
				return ours.Name()
			}
		}
	}
	return ""
}

func load(ctx context.Context, directories []string, appID, namespace string) resource.Loaded {
	disk := resource.Disk{Folders: directories, Filter: resource.Filter{AppID: appID, Namespace: namespace}}
	loaded, _ := disk.Load(ctx) // the sidecar that uses the files reports a missing directory
	return loaded
}

func isStateStore(componentType string) bool { return strings.HasPrefix(componentType, "state.") }

func stateStores(loaded resource.Loaded) []*resource.Component {
	return slices.DeleteFunc(resource.Select[*resource.Component](loaded.Resources), func(c *resource.Component) bool {
		return !isStateStore(c.Spec.Type)
	})
}

// keyPrefix returns a text that is equal for two apps whose keys may begin alike.
func keyPrefix(c *resource.Component, appID, namespace string) string {
	i := slices.IndexFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool { return strings.EqualFold(p.Name, "keyPrefix") })
	if i < 0 {
		return appID
	}
	value := c.Spec.Metadata[i].Value
	if value == nil {
		return "" // only the sidecar can read the secret or the variable
	}
	switch strings.ToLower(string(*value)) {
	case "", "appid":
		return appID
	case "namespace":
		return strings.TrimPrefix(namespace+"."+appID, ".")
	case "name":
		return c.Name()
	}
	return strings.ToLower(strings.ReplaceAll(string(*value), "{appID}", appID))
}

// Start implements Site.
func (m *Machine) Start(ctx context.Context) (client sidecarapi.Client, err error) {
	if m.sidecar, err = runner.StartPrivateSidecar(ctx, m.run, m.warn); err != nil {
		return client, err
	}
	return m.sidecar.Client(), nil
}

// Close implements Site.
func (m *Machine) Close(ctx context.Context) error {
	if m.sidecar == nil {
		return nil
	}
	return m.sidecar.Stop(ctx)
}
