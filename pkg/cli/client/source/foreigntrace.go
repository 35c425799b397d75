package source

import (
	"fmt"
	"slices"

	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// ForeignTraceError means that a trace belongs to another namespace of this machine, such as that of another project.
type ForeignTraceError struct{ ID, Namespace string }

// Error implements error.
func (e *ForeignTraceError) Error() string {
	return fmt.Sprintf("the trace belongs to the namespace %s, so show it with: %s", e.Namespace, join([]string{"dapr", "trace", e.ID, "--namespace", e.Namespace}))
}

// NamespacesOf returns the namespaces that the spans of a trace name, in the order of the spans. Only self-hosted
// sidecars name theirs.
func NamespacesOf(spans []zipkin.Span) (namespaces []string) {
	for _, s := range spans {
		if name := s.Tags[zipkin.NamespaceTag]; name != "" && !slices.Contains(namespaces, name) {
			namespaces = append(namespaces, name)
		}
	}
	return namespaces
}
