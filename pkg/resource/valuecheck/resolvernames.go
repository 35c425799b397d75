package valuecheck

import (
	"slices"
	"strings"
)

var (
	resolversInDaprd   = []string{"dns", "kubernetes", "local", "mdns", "nameformat", "sqlite"}
	resolversOnlyInAll = []string{"consul", "hashicorp.consul"}
)

// ResolverNames returns the values of spec.nameResolution.component, sorted and in lower case.
func ResolverNames() []string {
	return slices.Sorted(slices.Values(slices.Concat(resolversInDaprd, resolversOnlyInAll)))
}

// ResolverOnlyInAll reports whether daprd lacks the resolver and daprd-all has it.
func ResolverOnlyInAll(name string) bool {
	return slices.Contains(resolversOnlyInAll, strings.ToLower(name))
}
