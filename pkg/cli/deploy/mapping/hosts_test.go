package mapping_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/environment"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
)

func TestTwoEnvironmentsWithOneHostName(t *testing.T) {
	given := withApps("appID: a, appPort: 0")
	given["environments/production/environment.yaml"] = "values: {apps: {a: {host: shop.example.com}}}"
	dir := writeShop(t, given)
	for _, c := range []struct {
		environment, host string
		warns             bool
	}{{"staging", "shop.example.com", true}, {"staging", "staging.example.com", false}, {"production", "shop.example.com", false}} {
		e, err := environment.Load(filepath.Join(dir, "dapr.yaml"), "shop", c.environment)
		require.NoError(t, err)
		p, err := read(t, dir, mapping.Options{Environment: e}, "apps.a.host="+c.host)
		require.NoError(t, err)
		assert.Equal(t, c.warns, strings.Contains(strings.Join(p.Warnings, "\n"), "The environment production has the host name"), c)
	}
}
