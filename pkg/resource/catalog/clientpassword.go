package catalog

import (
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// This file knows the settings with which a driver logs in to its server. A component opens without such a
// password if its secret does not exist, because the server then decides whether it needs one.

var names = []string{"password", "redispassword", "sentinelpassword", "saslpassword"}

// IsClientPassword reports whether a setting of a component is a client's password. No setting of a pluggable component is, because its
// password may protect data or the component's own port.
func IsClientPassword(c *resource.Component, setting string) bool {
	return slices.Contains(names, strings.ToLower(setting)) && Find(c.Spec.Type, c.Spec.Version) != nil
}
