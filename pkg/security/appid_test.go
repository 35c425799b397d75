package security_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/security"
)

func TestCheck(t *testing.T) {
	for _, id := range []string{"orders", "Order_Service-2", "größe", "注文", "a:b", "a@b", `*"<>`, "a+b%"} {
		require.NoError(t, security.CheckAppID(id), id)
	}
	for reason, ids := range map[string][]string{
		"must not be empty":  {""},
		"control characters": {"a\nb", "a\tb", "\x1b[31m", "a\x7f", "a\u0085", "a\u202eb", "a\xff"},
		"a dot":              {"a.b", ".."},
		"must not contain '": {"a/b", `a\b`, "a||b", "a#b", "a?b", "a b"},
	} {
		for _, id := range ids {
			require.ErrorContains(t, security.CheckAppID(id), reason, "%q", id)
		}
	}
}
