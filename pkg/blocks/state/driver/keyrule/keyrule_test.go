package keyrule_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver/keyrule"
)

func TestRule(t *testing.T) {
	for _, tt := range []struct {
		rule               keyrule.Rule
		good, bad, message string
	}{
		{keyrule.Rule{MaxBytes: 4}, "éé", "ééa", "at most 4 bytes with its prefix, and this one has 5"},
		{keyrule.Rule{MaxCharacters: 2}, "éé", "abc", "at most 2 characters with its prefix, and this one has 3"},
		{keyrule.Rule{UTF8: true}, "\uFFFD\x00", "a\xff", "valid UTF-8"},
		{keyrule.Rule{NoControl: true}, "a b\u0085", "a\x7f", "control characters"},
		{keyrule.Rule{Forbidden: "/#"}, "a\\b\xff", "a#b", `any character of "/#"`},
	} {
		require.NoError(t, tt.rule.CheckKey(tt.good))
		require.NoError(t, keyrule.Rule{}.CheckKey(tt.bad))
		var broken *keyrule.Error
		require.ErrorAs(t, tt.rule.CheckKey(tt.bad), &broken)
		require.Contains(t, broken.Rule, tt.message)
	}
}
