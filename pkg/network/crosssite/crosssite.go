// Package crosssite recognizes the requests that a foreign website makes to a port of this machine, through the
// user's browser.
package crosssite

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
)

// Refusal returns why a request must be refused, or "" if it comes from a program, from a page of this machine, or
// from one of the allowed origins, such as "https://example.com".
func Refusal(r *http.Request, allowed []string) string {
	switch host := hostOf("//" + r.Host); {
	case !isLocal(host) && !slices.ContainsFunc(allowed, func(origin string) bool { return hostOf(origin) == host }):
		// The website has pointed its own name to this machine.
		return fmt.Sprintf("the host name %q is not allowed: use localhost", host)
	case isForeign(r, host) && !slices.Contains(allowed, r.Header.Get("Origin")):
		return "requests of other websites are not allowed"
	}
	return ""
}

// hostOf returns the host name of an origin, such as "http://localhost:8080".
func hostOf(origin string) string {
	u, err := url.Parse(origin)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// isLocal reports whether no public website can have the host name. Containers
// call their host by names that end in .internal.
func isLocal(host string) bool {
	return !strings.Contains(host, ".") || net.ParseIP(host) != nil || strings.HasSuffix(host, ".localhost") || strings.HasSuffix(host, ".internal")
}

// isForeign reports whether a browser sent the request for a page of another host.
// Other clients send neither header.
func isForeign(r *http.Request, host string) bool {
	if origin := r.Header.Get("Origin"); origin != "" {
		from := hostOf(origin)
		return from != host && !freeport.IsLoopback(from)
	}
	return r.Header.Get("Sec-Fetch-Site") == "cross-site"
}
