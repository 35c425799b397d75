// Package clientpassword knows the settings with which a driver logs in to its server. A component opens without such a
// password if its secret does not exist, because the server then decides whether it needs one.
package clientpassword

import (
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

var names = []string{"password", "redispassword", "sentinelpassword", "saslpassword"}

// Is reports whether a setting of a component is a client's password. No setting of a pluggable component is, because its
// password may protect data or the component's own port.
func Is(c *resource.Component, setting string) bool {
	return slices.Contains(names, strings.ToLower(setting)) && catalog.Find(c.Spec.Type, c.Spec.Version) != nil
}
