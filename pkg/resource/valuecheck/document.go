package valuecheck

import (
	"encoding/json"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// ofConfiguration checks the sections that only the sidecar's servers understand.
func ofConfiguration(c *resource.Configuration) subject {
	api, paths := c.Spec.API, c.Metrics().HTTP.PathMatching
	if len(api.Allowed)+len(api.Denied)+len(paths) == 0 {
		return subject{}
	}
	h := *c.Head()
	h.Kind = resource.KindConfiguration // the file of an app needs no kind
	return ofDocument(&h, "v1alpha1", resource.ConfigurationSpec{API: api, Metrics: resource.MetricSpec{HTTP: &resource.MetricHTTP{PathMatching: paths}}})
}

// ofDocument checks a resource of the header's kind with this spec.
func ofDocument(h *resource.Header, version string, spec any) subject {
	text, _ := json.Marshal(map[string]any{ // it was read from YAML
		"apiVersion": resource.Group + "/" + version, "kind": h.Kind, "metadata": resource.Metadata{Name: "checked"}, "spec": spec,
	})
	if placeholder.Match(text) {
		return subject{}
	}
	return subject{
		requests: []Request{{Document: string(text)}},
		mistakes: func(responses []string) (mistakes []*resource.Error) {
			for line := range strings.Lines(responses[0]) {
				line, harmless := strings.CutPrefix(strings.TrimSpace(line), WarningPrefix)
				field, message, _ := strings.Cut(line, " ")
				mistake := mistakeAt(h, strings.TrimSuffix(field, ":"), message)
				mistake.Harmless = harmless
				mistakes = append(mistakes, mistake)
			}
			return mistakes
		},
	}
}
