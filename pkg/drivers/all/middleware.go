package all

import (
	"github.com/dapr/components-contrib/middleware/http/opa"
	"github.com/dapr/components-contrib/middleware/http/sentinel"
	"github.com/dapr/components-contrib/middleware/http/wasm"

	"github.com/hyperdapr/dapr/pkg/blocks/middleware"
	"github.com/hyperdapr/dapr/pkg/drivers"
)

func init() {
	r := &middleware.Drivers
	r.Register("middleware.http.opa", drivers.Library(opa.NewMiddleware))
	r.Register("middleware.http.sentinel", drivers.Library(sentinel.NewMiddleware))
	r.Register("middleware.http.wasm", drivers.Library(wasm.NewMiddleware))
}
