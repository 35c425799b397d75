// Package middleware runs the HTTP middleware that the Configuration lists, for requests to the
// HTTP API and for calls of the app.
package middleware

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"

	contribmetadata "github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/middleware"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Drivers lists the compiled-in drivers of middleware.
var Drivers component.Registry[contrib.Middleware]

// Block has the middleware components. It is safe for concurrent use.
type Block struct {
	log      *slog.Logger
	handlers *component.Set[*handler]
	strict   atomic.Bool // spec.wasm.strictSandbox
	// configuration is nil before the first Apply.
	configuration atomic.Pointer[resource.Configuration]
}

var (
	_ block.ComponentOwner = (*Block)(nil)
	_ block.Applier        = (*Block)(nil)
)

// handler is an open middleware component.
type handler struct {
	http.Handler
	spec component.Spec
	end  context.CancelFunc // ends what the driver does in the background
}

// Close implements io.Closer.
func (h *handler) Close() error {
	h.end()
	return nil
}

// New returns a Block without components.
func New(log *slog.Logger) *Block {
	b := &Block{log: telemetry.Scope(log, "dapr.runtime.processor.middleware")}
	b.handlers = component.NewSet(component.Kind[*handler]{
		Category: "middleware.http", Check: Drivers.Check, Open: b.open, Log: b.log,
	})
	return b
}

// Components returns the owner of the components of type "middleware.http.*".
func (b *Block) Components() component.Owner { return b.handlers }

// strictSandbox is a setting of wasm.
const (
	wasm          = "middleware.http.wasm"
	strictSandbox = "strictSandbox"
)

func (b *Block) open(ctx context.Context, spec component.Spec) (*handler, error) {
	driver, err := Drivers.New(spec, component.DriverLog(b.log, spec))
	if err != nil {
		return nil, err
	}
	properties := make(map[string]string, len(spec.Metadata))
	strict := b.strict.Load() && strings.EqualFold(spec.Type, wasm)
	for name, value := range spec.Metadata {
		if !strict || !strings.EqualFold(name, strictSandbox) {
			properties[name] = value
		}
	}
	if strict {
		properties[strictSandbox] = "true"
	}
	// The driver may work in the background until life ends. ctx ends earlier.
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	opened := context.AfterFunc(ctx, end)
	wrap, err := driver.GetHandler(life, contrib.Metadata{Base: contribmetadata.Base{Name: spec.Name, Properties: properties}})
	if !opened() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		end()
		return nil, fmt.Errorf("open middleware %s: %w", spec.LogName(), err)
	}
	return &handler{Handler: wrap(http.HandlerFunc(proceed)), spec: spec, end: end}, nil
}
