// Package uppercase is the middleware that Dapr's pages use to show that a pipeline works. The
// component library does not have it.
package uppercase

import (
	"context"
	"io"
	"net/http"
	"unicode"

	contrib "github.com/dapr/components-contrib/middleware"
	"github.com/dapr/kit/logger"
	"golang.org/x/text/runes"
	"golang.org/x/text/transform"
)

// New returns a middleware that changes the letters in the bodies of requests to upper case.
func New(logger.Logger) contrib.Middleware { return middleware{} }

type middleware struct{}

// GetHandler implements contrib.Middleware.
func (middleware) GetHandler(context.Context, contrib.Metadata) (func(http.Handler) http.Handler, error) {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Body = struct {
				io.Reader
				io.Closer
			}{transform.NewReader(r.Body, runes.Map(unicode.ToUpper)), r.Body}
			next.ServeHTTP(w, r)
		})
	}, nil
}
