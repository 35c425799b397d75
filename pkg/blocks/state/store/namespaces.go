package store

import (
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// IsScoped reports whether a row's key can keep the app's namespaces apart. The keys of the app's own actors cannot.
func (s *Store) IsScoped(row *AppRow) bool {
	if row.ActorType != "" {
		return reservedactor.Is(row.ActorType)
	}
	// A fixed prefix is the user's own way to share values or to keep them apart.
	return s.Prefix != s.AppID+Separator
}

// seeNamespace adds the namespace in the key APP||TYPE||REST to OtherNamespaces, if the key has another one.
func (c *RowScan) seeNamespace(actorType, rest string) {
	namespace := c.namespaceOf(actorType, rest)
	isNew := namespace != "" && namespace != c.Store.ActorNamespace() && !slices.Contains(c.OtherNamespaces, namespace)
	if isNew && len(c.OtherNamespaces) < stateapi.MaxExamples {
		c.OtherNamespaces = append(c.OtherNamespaces, namespace)
	}
}

func (c *RowScan) namespaceOf(actorType, rest string) string {
	if actorType == IdentityType {
		for _, notes := range [...]string{NamespaceNotes, SchedulerNotes} {
			if namespace, ok := strings.CutPrefix(rest, IdentityActor+Separator+notes); ok {
				return namespace
			}
		}
		return ""
	}
	scoped, reserved := strings.CutPrefix(actorType, reservedactor.Prefix)
	if end := strings.LastIndex(scoped, "."+c.Store.AppID+"."); reserved && end > 0 {
		return scoped[:end]
	}
	return ""
}
