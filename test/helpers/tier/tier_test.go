package tier_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestEachRunSkipsOnlyTheLongerOnes(t *testing.T) {
	for setting, want := range map[string][]string{tier.CoreOnly: nil, tier.FirstOnly: {"full"}, "TEST_TIER=": {"full", "second"}} {
		name, value, _ := strings.Cut(setting, "=")
		t.Setenv(name, value)
		var ran []string
		for name, leave := range map[string]func(testing.TB, string){"full": tier.Full, "second": tier.Second} {
			t.Run(name, func(t *testing.T) {
				leave(t, "is slow")
				ran = append(ran, name)
			})
		}
		if testing.Short() {
			want = nil
		}
		require.ElementsMatch(t, want, ran, setting)
	}
}
