package driver_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

func TestRule(t *testing.T) {
	for _, tt := range []struct {
		rule               driver.KeyRule
		good, bad, message string
	}{
		{driver.KeyRule{MaxBytes: 4}, "éé", "ééa", "at most 4 bytes with its prefix, and this one has 5"},
		{driver.KeyRule{MaxCharacters: 2}, "éé", "abc", "at most 2 characters with its prefix, and this one has 3"},
		{driver.KeyRule{UTF8: true}, "\uFFFD\x00", "a\xff", "valid UTF-8"},
		{driver.KeyRule{NoControl: true}, "a b\u0085", "a\x7f", "control characters"},
		{driver.KeyRule{Forbidden: "/#"}, "a\\b\xff", "a#b", `any character of "/#"`},
	} {
		require.NoError(t, tt.rule.CheckKey(tt.good))
		require.NoError(t, driver.KeyRule{}.CheckKey(tt.bad))
		var broken *driver.KeyError
		require.ErrorAs(t, tt.rule.CheckKey(tt.bad), &broken)
		require.Contains(t, broken.Rule, tt.message)
	}
}
