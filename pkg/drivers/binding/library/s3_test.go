package library_test

import (
	"testing"

	"github.com/dapr/components-contrib/bindings"

	"github.com/hyperdapr/dapr/pkg/drivers/binding/library"
	"github.com/hyperdapr/dapr/pkg/drivers/client/s3uploadtest"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestS3Uploads(t *testing.T) {
	s3uploadtest.Run(t, func(t *testing.T, settings map[string]string, content string) error {
		t.Helper()
		b := library.NewS3(telemetry.ForDriver(telemetry.Discard()))
		initialize(t, b, settings)
		_, err := b.Invoke(t.Context(), &bindings.InvokeRequest{Operation: bindings.CreateOperation, Data: []byte(content)})
		return err
	})
}
