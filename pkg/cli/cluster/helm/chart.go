package helm

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"

	"helm.sh/helm/v4/pkg/action"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/loader/archive"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// Chart is a chart with its sub-charts.
type Chart struct {
	files   []*archive.BufferedFile
	version string
	// defaults are the values of the chart and its sub-charts.
	defaults Values
	schema   schema
	// globals replace global values of the chart's files.
	globals map[string]any
}

// Load reads a chart, and sets the version of it and its sub-charts.
func Load(files fs.FS, version string) (*Chart, error) {
	c := &Chart{version: version, globals: make(map[string]any)}
	err := fs.WalkDir(files, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := fs.ReadFile(files, path)
		c.files = append(c.files, &archive.BufferedFile{Name: path, Data: data})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read chart: %w", err)
	}
	parsed, err := c.parse()
	if err != nil {
		return nil, err
	}
	if c.schema, err = compile(parsed.Schema); err != nil {
		return nil, fmt.Errorf("read chart: schema of its values: %w", err)
	}
	defaults, err := util.CoalesceValues(parsed, nil)
	if err != nil {
		return nil, fmt.Errorf("read chart: values: %w", err)
	}
	c.defaults = Values(defaults)
	return c, nil
}

// parse returns a new copy of the chart, because Helm removes disabled sub-charts from
// it.
func (c *Chart) parse() (*chart.Chart, error) {
	parsed, err := loader.LoadFiles(c.files)
	if err != nil {
		return nil, fmt.Errorf("read chart: %w", err)
	}
	setVersion(parsed, c.version)
	for name, value := range c.globals {
		Values(parsed.Values).Put(value, "global", name)
	}
	return parsed, nil
}

// SetGlobal changes the default of the value global.NAME. Unlike the values of a request, a default
// is not carried over to the next upgrade.
func (c *Chart) SetGlobal(name string, value any) {
	c.globals[name] = value
	c.defaults.Put(value, "global", name)
}

func setVersion(c *chart.Chart, version string) {
	c.Metadata.Version, c.Metadata.AppVersion = chartVersion(version), version
	for _, d := range c.Metadata.Dependencies {
		d.Version = c.Metadata.Version
	}
	for _, sub := range c.Dependencies() {
		setVersion(sub, version)
	}
}

// chartVersion returns a valid semantic version.
func chartVersion(version string) string {
	if version == "" || version[0] < '0' || version[0] > '9' {
		return "0.0.0-" + version
	}
	return version
}

// Version returns the version of the chart and of the programs it installs.
func (c *Chart) Version() string { return c.version }

// Defaults returns the values of the chart and its sub-charts.
func (c *Chart) Defaults() Values { return c.defaults.Clone() }

// Target describes the installation to render a chart for.
type Target struct {
	Release, Namespace string
	// KubeVersion is the cluster's version, such as "v1.33.0". Empty means a recent
	// one.
	KubeVersion string
	// APIVersions are those that the cluster serves beside the standard ones, such as "security.openshift.io/v1".
	APIVersions []string
}

// recentKubernetes is the version used when there is no cluster.
const recentKubernetes = "v1.33.0"

// Template renders the chart for a new installation, without a cluster.
func (c *Chart) Template(ctx context.Context, t Target, given Values) (*Release, error) {
	parsed, err := c.validated(given)
	if err != nil {
		return nil, err
	}
	install := action.NewInstall(action.NewConfiguration(action.ConfigurationSetLogger(slog.DiscardHandler)))
	install.SkipSchemaValidation = true
	install.DryRunStrategy = action.DryRunClient
	install.ReleaseName = t.Release
	install.Namespace = t.Namespace
	version, err := common.ParseKubeVersion(cmp.Or(t.KubeVersion, recentKubernetes))
	if err != nil {
		return nil, fmt.Errorf("Kubernetes version: %w", err)
	}
	install.KubeVersion = version
	install.APIVersions = t.APIVersions
	rendered, err := install.RunWithContext(ctx, parsed, given.copy())
	if err != nil {
		return nil, fmt.Errorf("render chart: %w", simplify(err))
	}
	return newRelease(rendered)
}

// validated returns the chart after checking the values against it.
func (c *Chart) validated(given Values) (*chart.Chart, error) {
	parsed, err := c.parse()
	if err != nil {
		return nil, err
	}
	all, err := util.CoalesceValues(parsed, given.copy())
	if err != nil {
		return nil, fmt.Errorf("values: %w", err)
	}
	return parsed, c.validate(Values(all))
}

// checksFile is the template that rejects invalid combinations of values.
const checksFile = "checks.yaml"

// simplify reduces an error of checks.yaml to the message written there.
func simplify(err error) error {
	if problems := missingKinds(err); len(problems) > 0 {
		return &ValuesError{Problems: problems}
	}
	if _, said, refused := strings.Cut(err.Error(), "/"+checksFile); refused && strings.Contains(err.Error(), "execution error at") {
		_, said, _ = strings.Cut(said, "): ")
		return &ValuesError{Problems: []string{said}}
	}
	return printable.KeepLines(err)
}
