package service

import (
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

func TestAStrayArgumentIsAWarning(t *testing.T) {
	c, _, err := parse(Options{Name: "toy", Args: []string{"-log-as-json", "true", "-healthz-port", "1"}}, func(*pflag.FlagSet) Body { return nil })
	require.NoError(t, err)
	require.Equal(t, 1, c.healthzPort)
	require.Len(t, c.warnings, 1)
	require.Contains(t, c.warnings[0], "--log-as-json is true")
}
