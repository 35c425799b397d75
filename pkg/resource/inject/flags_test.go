package inject

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFlagsHasOnlyThoseOfTheAnnotations(t *testing.T) {
	flags := Flags(map[string]string{
		"dapr.io/id": "orders", "dapr.io/log-as-json": "yes", "dapr.io/enable-profiling": "off", "dapr.io/enable-metrics": "false",
		"dapr.io/app-max-concurrency": "-1", "dapr.io/placement-host-address": "", "dapr.io/log-level": "", "dapr.io/sidecar-image": "mine",
	})
	require.Equal(t, []string{"--app-id=orders", "--app-max-concurrency=-1", "--log-as-json", "--enable-metrics=false", "--placement-host-address="}, flags)
}
