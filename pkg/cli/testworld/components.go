package testworld

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/runner"
	"github.com/hyperdapr/dapr/pkg/nearest"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/textfile"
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

// documentStart matches the line that begins a YAML document.
var documentStart = regexp.MustCompile(`^---(\s|$)`)

// components writes the resources of the apps for a world.
type components struct {
	*world
	// wanted has the names of the components that stay real.
	wanted []string
	warn   func(format string, args ...any)

	// ports has the stand-in of each store, by category and name. Apps share a store of the same name.
	ports map[string]int
	// replaced has the document of each replacement, and left the type of each other component, by name.
	replaced map[string][]byte
	left     map[string]string
	warned   map[string]bool
}

func newComponents(w *world, o *Options) *components {
	return &components{
		world: w, wanted: o.Real, warn: o.Warn,
		ports: make(map[string]int), replaced: make(map[string][]byte), left: make(map[string]string), warned: make(map[string]bool),
	}
}

func category(c *resource.Component) string {
	name, _, _ := strings.Cut(strings.ToLower(c.Spec.Type), ".")
	return name
}

func (cs *components) replaces(c *resource.Component) bool {
	_, replaceable := keptSettings[category(c)]
	return replaceable && !slices.Contains(cs.wanted, c.Name())
}

// write gives an app a folder of its own, with the replacements and with copies of its other resources.
func (cs *components) write(ctx context.Context, app *runner.RunOptions) error {
	filter := resource.Filter{AppID: app.AppID, Namespace: namespaceOf(app.Env)}
	loaded, err := resource.Disk{Folders: app.ResourcesPaths, Filter: filter}.Load(ctx)
	if err != nil {
		return err
	}
	for _, mistake := range slices.Concat(loaded.Mistakes, loaded.Warnings) {
		if text := mistake.Error(); !cs.warned[text] {
			cs.warned[text] = true
			cs.warn("%s", text)
		}
	}
	folder := filepath.Join(cs.folder, "resources", app.AppID)
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	var copied []resource.Source
	for i, r := range loaded.Resources {
		c, isComponent := r.(*resource.Component)
		if !isComponent || !cs.replaces(c) {
			if copied = append(copied, r.Head().Source); isComponent {
				cs.left[c.Name()] = c.Spec.Type
			}
			continue
		}
		text, err := cs.replacement(ctx, c)
		if err == nil {
			err = os.WriteFile(filepath.Join(folder, fmt.Sprintf("replaced-%05d.yaml", i)), text, 0o600)
		}
		if err != nil {
			return fmt.Errorf("replace the component %s: %w", c.Name(), err)
		}
		cs.replaced[c.Name()] = text
	}
	if err := copyDocuments(copied, folder); err != nil {
		return err
	}
	app.ResourcesPaths = []string{folder}
	return cs.check(ctx, folder, filter)
}

// check makes sure that no copy has brought a component along that must be replaced. The copies are read first,
// so they would win.
func (cs *components) check(ctx context.Context, folder string, filter resource.Filter) error {
	loaded, err := resource.Disk{Folders: []string{folder}, Filter: filter}.Load(ctx)
	for _, c := range resource.Select[*resource.Component](loaded.Resources) {
		if cs.replaces(c) && !strings.HasPrefix(filepath.Base(c.Source.File), "replaced-") {
			return fmt.Errorf("the component %s cannot be replaced, because it shares a YAML document with other resources: give it its own", c.Name())
		}
	}
	return err
}

// copyDocuments copies the YAML documents at the places into a folder. They keep their line numbers.
func copyDocuments(places []resource.Source, folder string) error {
	var files []string
	lines := make(map[string][]int)
	for _, p := range places {
		if lines[p.File] == nil {
			files = append(files, p.File)
		}
		lines[p.File] = append(lines[p.File], p.Line)
	}
	for i, file := range files {
		text, err := textfile.Read(file)
		if err == nil {
			err = os.WriteFile(filepath.Join(folder, fmt.Sprintf("%05d-%s", i, filepath.Base(file))), onlyDocuments(text, lines[file]), 0o600)
		}
		if err != nil {
			return fmt.Errorf("copy the resources: %w", err)
		}
	}
	return nil
}

// onlyDocuments empties the lines of each YAML document that has none of the wanted lines, which count from 1.
func onlyDocuments(text []byte, wanted []int) []byte {
	lines := slices.Collect(bytes.Lines(text))
	for start, end := 0, 1; start < len(lines); end++ {
		if end < len(lines) && !documentStart.Match(lines[end]) {
			continue
		}
		if !slices.ContainsFunc(wanted, func(line int) bool { return line > start && line <= end }) {
			for i := start; i < end; i++ {
				lines[i] = []byte("\n")
			}
		}
		start = end
	}
	return bytes.Join(lines, nil)
}

// replacement returns the document of an empty local component. Its driver follows the clock of the world.
func (cs *components) replacement(ctx context.Context, c *resource.Component) ([]byte, error) {
	kind := category(c)
	value := func(name, text string) resource.NameValuePair {
		v := resource.Value(text)
		return resource.NameValuePair{Name: name, Value: &v}
	}
	spec := resource.ComponentSpec{Type: "pubsub.jetstream", Version: "v1", Metadata: []resource.NameValuePair{
		{Name: "natsURL", EnvRef: "LOCAL_BROKER_URL"}, {Name: "seedKey", EnvRef: "LOCAL_BROKER_KEY"}, value("jwt", "none"), value("streamName", "topics"),
	}}
	if kind != "pubsub" {
		store := kind + "/" + c.Name()
		if cs.ports[store] == 0 {
			port, err := cs.standIn(ctx, "redis")
			if err != nil {
				return nil, err
			}
			cs.ports[store] = port
		}
		spec.Type, spec.Metadata = kind+".redis", []resource.NameValuePair{value("redisHost", "127.0.0.1:"+strconv.Itoa(cs.ports[store]))}
	}
	for _, p := range c.Spec.Metadata {
		if slices.Contains(keptSettings[kind], strings.ToLower(p.Name)) {
			spec.Metadata = append(spec.Metadata, p)
		}
	}
	return json.Marshal(resource.Component{Header: c.Header, Spec: spec, Auth: c.Auth})
}

// finish checks the names of the real components. If the world is kept, it saves the replacements for the dashboard.
func (cs *components) finish() error {
	for _, name := range cs.wanted {
		if cs.left[name] == "" {
			known := slices.Concat(slices.Sorted(maps.Keys(cs.replaced)), slices.Sorted(maps.Keys(cs.left)))
			return fmt.Errorf("--real %s: no app has this component%s", name, nearest.Hint(name, known))
		}
	}
	if !cs.keep {
		return nil
	}
	text := bytes.Join(slices.Collect(maps.Values(cs.replaced)), []byte("\n---\n"))
	return errors.Join(os.MkdirAll(cs.layout.Components(), 0o700), os.WriteFile(filepath.Join(cs.layout.Components(), "replaced.yaml"), text, 0o600))
}

// summary says in one line what is replaced and what is real.
func (cs *components) summary() string {
	var left []string
	for _, name := range slices.Sorted(maps.Keys(cs.left)) {
		left = append(left, name+" ("+cs.left[name]+")")
	}
	list := func(names []string) string {
		if len(names) == 0 {
			return "none"
		}
		return strings.Join(names, ", ")
	}
	return "Replaced by empty local components: " + list(slices.Sorted(maps.Keys(cs.replaced))) + ". Real: " + list(left) + "."
}
