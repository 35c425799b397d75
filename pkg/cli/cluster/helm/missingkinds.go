package helm

import (
	"fmt"
	"regexp"
	"slices"
)

// optionalKinds has the value that turns on each kind of the chart whose CRD is another project's.
var optionalKinds = map[string]string{"PodMonitor": "podMonitor.enabled", "PrometheusRule": "alerts.enabled"}

// noKind matches the text of a meta.NoKindMatchError. Helm returns these in an aggregate that errors.As cannot open.
var noKind = regexp.MustCompile(`no matches for kind "(\w+)" in version "([^"]+)"`)

// missingKinds returns a problem for each value whose objects Helm could not build, because the cluster lacks their CRD.
func missingKinds(err error) (problems []string) {
	for _, match := range noKind.FindAllStringSubmatch(err.Error(), -1) {
		kind, version := match[1], match[2]
		if value, ok := optionalKinds[kind]; ok {
			problems = append(problems, fmt.Sprintf("%s: the cluster has no CRD for %s in %s; install the Prometheus Operator first, or set %[1]s=false",
				value, kind, version))
		}
	}
	slices.Sort(problems)
	return slices.Compact(problems)
}
