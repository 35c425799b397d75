// Package webservice is the driver of bindings.http.
//
// The driver of the component library sends a POST or PATCH with an idempotency key a second time, if a
// reused connection ends before the answer. This one leaves that to the app and to its declared retries.
package webservice

import (
	"context"
	"net/http"
	"reflect"
	"strings"

	"github.com/dapr/components-contrib/bindings"
	library "github.com/dapr/components-contrib/bindings/http"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

type driver struct{ *library.HTTPSource }

// New returns the driver.
func New(l logger.Logger) bindings.OutputBinding {
	return driver{library.NewHTTP(l).(*library.HTTPSource)}
}

// Init implements binding.Driver.
func (d driver) Init(ctx context.Context, m bindings.Metadata) error {
	if err := d.HTTPSource.Init(ctx, m); err != nil {
		return err
	}
	// The library has no other way to its client. Every test of this binding notices if the field changes.
	field := reflect.ValueOf(d.HTTPSource).Elem().FieldByName("client")
	client := reflect.NewAt(field.Type().Elem(), field.UnsafePointer()).Interface().(*http.Client)
	client.Transport = once{client.Transport}
	return nil
}

// once repeats only requests with an idempotent method.
type once struct{ transport http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (o once) RoundTrip(req *http.Request) (*http.Response, error) {
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values, set := req.Header[name]; set && !app.Idempotent(req.Method) {
			req = req.Clone(req.Context())
			delete(req.Header, name) // the transport knows only this spelling
			req.Header[strings.ToLower(name)] = values
		}
	}
	return o.transport.RoundTrip(req)
}
