package tier_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/tier"
)

func TestOnlyTheFirstTierSkips(t *testing.T) {
	name, first, _ := strings.Cut(tier.FirstOnly, "=")
	for value, want := range map[string]bool{first: false, "": !testing.Short()} {
		t.Setenv(name, value)
		ran := false
		t.Run(value, func(t *testing.T) {
			tier.Second(t, "is slow")
			ran = true
		})
		require.Equal(t, want, ran, "%s=%s", name, value)
	}
}
