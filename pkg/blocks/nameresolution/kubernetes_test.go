package nameresolution

import (
	"testing"

	contrib "github.com/dapr/components-contrib/nameresolution"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Settings of nameresolution.kubernetes and nameresolution.dns: clusterDomain, template.
func TestKubernetes(t *testing.T) {
	Drivers.Register("nameresolution.kubernetes", NewKubernetes)
	for _, c := range []struct {
		name     string
		settings any
		want     string
	}{
		{"by default", nil, "cart-dapr.shop.svc.cluster.local:50002"},
		{"cluster domain", map[string]any{"clusterDomain": "example.com"}, "cart-dapr.shop.svc.example.com:50002"},
		{"template", map[string]any{"template": "{{.ID}}.{{ .Namespace }}.internal:{{.Port}}"}, "cart.shop.internal:50002"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, err := Open(t.Context(), Options{Driver: "kubernetes", Configuration: c.settings}, telemetry.Discard())
			require.NoError(t, err)
			address, err := r.ResolveID(t.Context(), contrib.ResolveRequest{ID: "cart", Namespace: "shop", Port: 50002})
			require.NoError(t, err)
			require.Equal(t, c.want, address)
		})
	}
	_, err := Open(t.Context(), Options{Driver: "kubernetes", Configuration: map[string]any{"template": "{{lower .ID}}:{{.Port}}"}}, telemetry.Discard())
	require.ErrorContains(t, err, "name resolution kubernetes: template \"{{lower .ID}}:{{.Port}}\": only {{.ID}}, {{.Namespace}} and {{.Port}} are possible")
}
