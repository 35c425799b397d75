package resource

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

var featuresOnByDefault = []string{"HotReload", "WorkflowsRemoteActivityReminder"}

// NewConfiguration returns a Configuration with all defaults.
func NewConfiguration() *Configuration {
	c := new(Configuration)
	c.setDefaults()
	return c
}

// LoadConfiguration merges the Configurations of the files over the defaults. A field or list of a later document
// replaces the same field or list of an earlier one. lookupEnv, unless it is nil, gives the values of ${NAME} and $NAME.
// The error joins an *Error for each mistake. Harmless mistakes alone are no error; they are in the Warnings of the
// result.
func LoadConfiguration(lookupEnv func(string) (string, bool), files ...string) (*Configuration, error) {
	merged := NewConfiguration()
	var errs []error
	for _, file := range files {
		data, err := textfile.Read(file)
		if err != nil {
			errs = append(errs, fmt.Errorf("read configuration: %w", err))
			continue
		}
		if lookupEnv != nil {
			data = InsertEnv(data, lookupEnv)
		}
		errs = append(errs, merged.merge(file, data))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return merged, nil
}

// ParseConfiguration reads a Configuration of a cluster. Errors use name as the name of
// the file. Harmless mistakes are no errors; they are in the Warnings of the result.
func ParseConfiguration(name string, data []byte) (*Configuration, error) {
	c := NewConfiguration()
	if err := c.merge(name, data); err != nil {
		return nil, err
	}
	return c, nil
}

// merge decodes the documents in data over the values of c. It adds to c.Warnings.
func (c *Configuration) merge(file string, data []byte) error {
	var mistakes []*Error
	found := false
	for _, doc := range parse(file, data, KindConfiguration) {
		if _, ok := doc.resource.(*Configuration); !ok && doc.resource != nil {
			continue
		}
		errs, warnings := separate(doc.errs)
		c.Warnings, mistakes = append(c.Warnings, warnings...), append(mistakes, errs...)
		if found = found || doc.resource != nil || len(errs) > 0; !doc.usable() {
			continue
		}
		// The document was decoded alone to find its mistakes. Now it is decoded over the
		// values of earlier documents.
		decode(file, doc.node, c)
		c.Spec.Workflow.withholdRetries(warnings)
	}
	if !found && len(yamlfile.Documents(data)) > 0 { // an empty file means the defaults
		return &Error{File: file, Message: "the file contains no Configuration (apiVersion: dapr.io/v1alpha1, kind: Configuration)"}
	}
	return join(mistakes)
}

// FeatureEnabled reports whether a feature is on.
func (c *Configuration) FeatureEnabled(name string) bool {
	for _, f := range c.Spec.Features {
		if f.Name == name {
			return f.Enabled
		}
	}
	return slices.Contains(featuresOnByDefault, name)
}

// EnabledFeatures returns the sorted names of the features that are on.
func (c *Configuration) EnabledFeatures() []string {
	names := slices.Clone(featuresOnByDefault)
	for _, f := range c.Spec.Features {
		names = append(names, f.Name)
	}
	names = slices.DeleteFunc(names, func(n string) bool { return !c.FeatureEnabled(n) })
	slices.Sort(names)
	return slices.Compact(names)
}

// Denies reports whether components of the type and version must not be loaded. An
// empty version means v1.
func (c *Configuration) Denies(typ, version string) bool {
	if version == "" {
		version = defaultVersion
	}
	return slices.ContainsFunc(c.Spec.Components.Deny, func(denied string) bool {
		return strings.EqualFold(denied, typ) || strings.EqualFold(denied, typ+"/"+version)
	})
}

// Metrics merges the sections metric and metrics and sets the defaults.
func (c *Configuration) Metrics() MetricSpec {
	m := MetricSpec{Enabled: new(true), RecordErrorCodes: new(false), HTTP: &MetricHTTP{}}
	for _, s := range []MetricSpec{c.Spec.Metric, c.Spec.Metrics} {
		if s.Enabled != nil {
			m.Enabled = s.Enabled
		}
		if s.RecordErrorCodes != nil {
			m.RecordErrorCodes = s.RecordErrorCodes
		}
		if s.HTTP != nil {
			*m.HTTP = *s.HTTP
		}
		if len(s.Rules) > 0 {
			m.Rules = s.Rules
		}
		if len(s.LatencyDistributionBuckets) > 0 {
			m.LatencyDistributionBuckets = s.LatencyDistributionBuckets
		}
		if s.Workflow != nil {
			m.Workflow = s.Workflow
		}
	}
	if m.HTTP.IncreasedCardinality == nil {
		m.HTTP.IncreasedCardinality = new(true)
	}
	return m
}

// MetricsEnabled reports whether metrics are recorded.
func (c *Configuration) MetricsEnabled() bool { return *c.Metrics().Enabled }
