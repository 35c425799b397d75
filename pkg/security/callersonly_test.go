package security

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A deployed project has such rules, which must not cost its apps a path that works on a laptop.
func TestRulesWithoutOperationsAcceptEveryPath(t *testing.T) {
	p, err := NewPolicy(AccessRules{HTTP: true, Namespace: "shop", DefaultAction: "deny", Apps: []AppRules{{AppID: "till", DefaultAction: "allow"}}})
	require.NoError(t, err)
	for namespace, allowed := range map[string]bool{"shop": true, "bank": false, "default": false} {
		caller := &ID{TrustDomain: DefaultTrustDomain, Namespace: namespace, AppID: "till"}
		assert.Equal(t, allowed, p.AllowPath(caller, "/files/a%2Fb//c", "GET").Allowed, namespace)
	}
}
