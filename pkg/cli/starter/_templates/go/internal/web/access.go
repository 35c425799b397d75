package web

import (
	"crypto/subtle"
	"net/http"
	"os"
	"slices"
)

// public has the routes that everyone may call.
var public = []string{"GET /healthz", "POST /orders", "GET /orders/{id}"}

// requireSidecar keeps the other routes to the sidecar. It sends APP_API_TOKEN, which "dapr deploy" sets.
func requireSidecar(next http.Handler) http.HandlerFunc {
	token := []byte(os.Getenv("APP_API_TOKEN"))
	return func(w http.ResponseWriter, r *http.Request) {
		isSidecar := subtle.ConstantTimeCompare([]byte(r.Header.Get("dapr-api-token")), token) == 1
		if len(token) > 0 && !isSidecar && !slices.Contains(public, r.Pattern) {
			http.Error(w, "Only the sidecar may call this route.", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	}
}
