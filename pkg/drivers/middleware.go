package drivers

import (
	"github.com/dapr/components-contrib/middleware/http/bearer"
	"github.com/dapr/components-contrib/middleware/http/routerchecker"

	"github.com/hyperdapr/dapr/pkg/blocks/middleware"
	"github.com/hyperdapr/dapr/pkg/drivers/middleware/oauth2"
	"github.com/hyperdapr/dapr/pkg/drivers/middleware/ratelimit"
	"github.com/hyperdapr/dapr/pkg/drivers/middleware/routeralias"
	"github.com/hyperdapr/dapr/pkg/drivers/middleware/uppercase"
)

func init() {
	r := &middleware.Drivers
	r.Register("middleware.http.bearer", Library(bearer.NewBearerMiddleware))
	r.Register("middleware.http.oauth2", oauth2.NewLogin)
	r.Register("middleware.http.oauth2clientcredentials", oauth2.NewClientCredentials)
	r.Register("middleware.http.ratelimit", Library(ratelimit.New))
	r.Register("middleware.http.routeralias", Library(routeralias.New))
	r.Register("middleware.http.routerchecker", Library(routerchecker.NewMiddleware))
	r.Register("middleware.http.uppercase", Library(uppercase.New))
}
