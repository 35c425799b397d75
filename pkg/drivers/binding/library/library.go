// Package library has those bindings of the component library that need a correction. Each driver
// here wraps the library's, and says what it changes.
package library

import (
	"context"

	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/metadata"
)

// output is an output binding whose calls go through invoke.
type output struct {
	bindings.OutputBinding
	invoke func(context.Context, bindings.OutputBinding, *bindings.InvokeRequest) (*bindings.InvokeResponse, error)
}

// Invoke implements bindings.OutputBinding.
func (o output) Invoke(ctx context.Context, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
	return o.invoke(ctx, o.OutputBinding, req)
}

// GetComponentMetadata returns the names of the settings.
func (o output) GetComponentMetadata() metadata.MetadataMap { return settings(o.OutputBinding) }

func settings(driver any) metadata.MetadataMap {
	return driver.(interface{ GetComponentMetadata() metadata.MetadataMap }).GetComponentMetadata()
}
