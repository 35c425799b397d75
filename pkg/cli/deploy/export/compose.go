package export

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const (
	composeFile   = "compose.yaml"
	composeHeader = `# Written by "dapr deploy --export". Put your own changes into compose.override.yaml, so that the next export can replace this file.
# An app and its sidecar share the network of a third container, as in a pod. So the app may listen on 127.0.0.1, and either can restart.
`
)

// Compose translates the objects of a project's chart, so that Compose runs what a cluster would.
type Compose struct {
	plan.Facts
	// Dir is the absolute path of the export. Slots are those of the last export there.
	Dir   string
	Slots map[string]int
	// RuntimeImage has the sidecar and the control plane.
	RuntimeImage string
}

// Plan returns the plan and its translation, or an error that lists all obstacles. It changes no file.
func (c Compose) Plan(ctx context.Context) (p *plan.Plan, t *Translation, err error) {
	c.Check = func(rendered *plan.Plan) (obstacles []error) {
		t, obstacles = c.translate(rendered)
		return obstacles
	}
	p, err = plan.Of(ctx, c.Facts)
	return p, t, err
}

// Translation is a Compose project that is yet to be written.
type Translation struct {
	// Sidecars has the address on this machine of each sidecar, and Services those of each app with a Service, by app ID.
	Sidecars []string
	Services map[string][]string
	// Warnings name the local secrets that the export lacks.
	Warnings []string
	// LastMigration is the service that each app waits for, or "". It waits for the other migrations.
	LastMigration string

	dir    string
	files  Files
	memory Memory
}

// Write writes the project, as Files.Write does.
func (t *Translation) Write() error { return t.files.Write(t.dir, t.memory) }

type translator struct {
	*Compose
	Translation
	// values are complete, and given has only the user's. objects is what the chart renders for values.
	values, given projectchart.Values
	objects       []*unstructured.Unstructured

	env               *dotEnv
	services, volumes tree
	// servers has what each sidecar waits for.
	servers tree
	// databases has those with a service so far.
	databases []projectchart.Database
	obstacles []error
}

type tree = map[string]any

// translate returns the Compose project, or else everything that Compose cannot do as a cluster would.
func (c *Compose) translate(p *plan.Plan) (*Translation, []error) {
	t := &translator{Compose: c, values: p.Values, given: c.Overrides.Given, objects: p.Objects, services: tree{}, volumes: tree{}, servers: tree{}}
	t.Translation = Translation{Services: map[string][]string{}, dir: c.Dir, files: Files{}, memory: Memory{Data: p.Data, Slots: map[string]int{}}}
	maps.Copy(t.memory.Slots, c.Slots)
	t.checkValues()
	t.readEnv()
	t.addSecrets()
	t.addServers()
	t.addResources()
	t.addMigrations(p.Migrations)
	for _, o := range plan.Deployments(p.Objects) {
		var d appsv1.Deployment
		if err := projectchart.Convert(o.Object, &d); err != nil {
			t.check(err)
			continue
		}
		t.addApp(&d)
	}
	t.files[envName] = t.env.file()
	t.addGitIgnore()
	t.addYAML(composeFile, composeHeader, tree{"name": c.Project.Name, "services": t.services, "volumes": t.volumes})
	if len(t.obstacles) > 0 {
		return nil, t.obstacles
	}
	return &t.Translation, nil
}

// refuse notes an obstacle once, also if several apps have it.
func (t *translator) refuse(format string, args ...any) {
	text := printable.Sprintf(format, args...)
	if !slices.ContainsFunc(t.obstacles, func(known error) bool { return known.Error() == text }) {
		t.obstacles = append(t.obstacles, errors.New(text))
	}
}

func (t *translator) check(err error) {
	if err != nil {
		t.refuse("%v", err)
	}
}

func (t *translator) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(t.Warnings, text) {
		t.Warnings = append(t.Warnings, text)
	}
}

func (t *translator) addYAML(path, header string, content tree) {
	text, err := marshal(content)
	t.check(err)
	t.files[path] = File{Content: append([]byte(header), text...)}
}

func (t *translator) addService(name string, service tree) {
	service["restart"] = "unless-stopped"
	t.services[name] = service
}

func (t *translator) runtimeImage() string { return "${DAPR_IMAGE:-" + literal(t.RuntimeImage) + "}" }

// literal keeps Compose from expanding a text. The chart has done the same to commands and variables.
func literal(text string) string { return strings.ReplaceAll(text, "$", "$$") }

func healthCheck(test ...string) tree {
	return tree{"test": append([]string{"CMD"}, test...), "interval": "3s", "timeout": "5s", "start_period": "1m"}
}
