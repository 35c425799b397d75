package all

import (
	"testing"

	"github.com/dapr/components-contrib/bindings"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// The block finds the method at run time, so a wrapper around a driver could hide it.
func TestBindingsDeclareTheTypeOfTheirData(t *testing.T) {
	for typ, req := range map[string]bindings.InvokeRequest{
		"bindings.http":                   {Metadata: map[string]string{"Content-Type": "text/csv"}},
		"bindings.kafka":                  {Metadata: map[string]string{"content-type": "text/csv"}},
		"bindings.rabbitmq":               {Metadata: map[string]string{"contentType": "text/csv"}},
		"bindings.azure.eventhubs":        {Metadata: map[string]string{"contentType": "text/csv"}},
		"bindings.azure.servicebusqueues": {Metadata: map[string]string{"ContentType": "text/csv"}},
		"bindings.zeebe.command":          {Operation: "deploy-resource"},
	} {
		driver, err := binding.Drivers.New(component.Spec{Type: typ, Version: "v1"}, telemetry.Discard())
		require.NoError(t, err)
		typed, ok := driver.(interface {
			ContentTypeOf(*bindings.InvokeRequest) string
		})
		require.True(t, ok, typ)
		require.NotEmpty(t, typed.ContentTypeOf(&req), typ)
		require.Empty(t, typed.ContentTypeOf(&bindings.InvokeRequest{Operation: "create"}), typ)
	}
}
