package httpapi

import (
	"crypto/subtle"
	"net/http"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/network/crosssite"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

// tokenHeader is the header of the API token, in canonical form.
const tokenHeader = "Dapr-Api-Token"

// requireToken refuses requests without the API token. It removes the token
// from the others, so that no other app receives it.
func (a *api) requireToken(token string, next step) step {
	want := []byte(token)
	return func(rec *recorder, r *http.Request) {
		got := r.Header.Get(tokenHeader)
		if subtle.ConstantTimeCompare([]byte(got), want) != 1 && (!rec.route.AlwaysAllowed || rec.route.NeedsToken) {
			a.refuse(rec, r, http.StatusUnauthorized, "invalid api token")
			return
		}
		delete(r.Header, tokenHeader)
		next(rec, r)
	}
}

// origins are the web pages that may call the API; "*" means all.
type origins []string

func parseOrigins(list string) origins { return spelling.List(list) }

func (o origins) all() bool { return slices.Contains(o, "*") }

// refuseWebsites refuses the requests that a foreign website makes in a browser
// on this machine, unless its origin is allowed.
func (a *api) refuseWebsites(allowed origins, next step) step {
	return func(rec *recorder, r *http.Request) {
		if reason := crosssite.Refusal(r, allowed); reason != "" {
			a.refuse(rec, r, http.StatusForbidden, reason+", or allow the website with --allowed-origins")
			return
		}
		next(rec, r)
	}
}

// corsMethods are the HTTP methods that pages of an allowed origin may use.
var corsMethods = []string{http.MethodHead, http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}

// allowOrigins responds to CORS preflight requests and adds the CORS headers to
// responses. It refuses no request: browsers enforce CORS.
func allowOrigins(o origins, next step) step {
	all := o.all()
	methods := strings.Join(corsMethods, ", ")

	return func(rec *recorder, r *http.Request) {
		h := rec.Header()
		if !all {
			h.Add("Vary", "Origin")
		}
		origin := r.Header.Get("Origin")
		wanted := r.Header.Get("Access-Control-Request-Method")
		preflight := origin != "" && wanted != "" && r.Method == http.MethodOptions

		allowed := origin != "" && (all || slices.Contains(o, origin))
		if preflight && !slices.Contains(corsMethods, wanted) {
			allowed = false
		}
		if allowed {
			if all {
				origin = "*"
			}
			h.Set("Access-Control-Allow-Origin", origin)
		}
		if !preflight {
			next(rec, r)
			return
		}
		h.Add("Vary", "Access-Control-Request-Method")
		h.Add("Vary", "Access-Control-Request-Headers")
		if allowed {
			h.Set("Access-Control-Allow-Methods", methods)
			if headers := r.Header.Get("Access-Control-Request-Headers"); headers != "" {
				h.Set("Access-Control-Allow-Headers", headers)
			}
		}
		rec.WriteHeader(http.StatusOK)
	}
}
