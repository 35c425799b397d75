package library

import (
	"context"

	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
)

// watched is a driver that says only in its log that it cannot receive events.
type watched struct {
	bindings.InputOutputBinding
	log *driverreport.ReceiveLog
}

func watch(l logger.Logger, newDriver func(logger.Logger) bindings.InputOutputBinding) watched {
	log := driverreport.NewReceiveLog(l)
	return watched{newDriver(log), log}
}

// Read implements bindings.InputBinding.
func (w watched) Read(ctx context.Context, handler bindings.Handler) error {
	w.log.Follow(ctx, "")
	return w.InputOutputBinding.Read(ctx, handler)
}

// GetComponentMetadata returns the names of the settings.
func (w watched) GetComponentMetadata() metadata.MetadataMap { return settings(w.InputOutputBinding) }
