package resource_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/hyperdapr/dapr/pkg/resource/defaults"
)

func TestChartHasTheDefaultLifetimeOfCertificates(t *testing.T) {
	text, err := os.ReadFile("../../embed/chart/values.yaml")
	require.NoError(t, err)
	var values struct {
		Global struct {
			MTLS struct {
				TTL time.Duration `yaml:"workloadCertTTL"`
			}
		}
	}
	require.NoError(t, yaml.Unmarshal(text, &values))
	require.Equal(t, defaults.WorkloadCertTTL, values.Global.MTLS.TTL)
}
