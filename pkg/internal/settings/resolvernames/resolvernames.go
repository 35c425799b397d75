// Package resolvernames lists the values of spec.nameResolution.component, for programs without their drivers.
package resolvernames

import (
	"slices"
	"strings"
)

var (
	inDaprd   = []string{"dns", "kubernetes", "local", "mdns", "nameformat", "sqlite"}
	onlyInAll = []string{"consul", "hashicorp.consul"}
)

// Names returns all names, sorted and in lower case.
func Names() []string { return slices.Sorted(slices.Values(slices.Concat(inDaprd, onlyInAll))) }

// OnlyInAll reports whether daprd lacks the resolver and daprd-all has it.
func OnlyInAll(name string) bool { return slices.Contains(onlyInAll, strings.ToLower(name)) }
