package dashboard

import (
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// This file keeps the links of a trace within its namespace, because projects can have the same app IDs, keys and instance IDs.

// Owns reports whether one of the spans of a trace belongs to the request's namespace, so that it may link to the data there.
func (r *request) Owns(all []*span, s *span) bool {
	if namespace := s.Tags[zipkin.NamespaceTag]; namespace != "" {
		return namespace == r.Source.Namespace
	}
	// An app's own spans name no namespace, but those of its sidecar do.
	i := slices.IndexFunc(all, func(other *span) bool { return other.Service() == s.Service() && other.Tags[zipkin.NamespaceTag] != "" })
	if i >= 0 {
		return r.Owns(all, all[i])
	}
	inProject := r.Source.OnMachine() && r.Source.LogLayout().Project() != ""
	return !inProject
}

// foreignTrace is the notice in place of another namespace's trace.
func (r *request) foreignTrace(e *source.ForeignTraceError) *notice {
	n := &notice{Icon: "traces", Title: "This trace belongs to the namespace " + e.Namespace}
	if prefix := "/ns/" + e.Namespace + "/"; namespacePrefix.FindString(prefix) == prefix {
		n.Link = r.server.prefix + prefix + link("trace", "id", e.ID)
		n.Label = "Open it in " + e.Namespace
	}
	return n
}
