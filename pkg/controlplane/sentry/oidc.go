package sentry

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
)

// oidcOptions describe the OIDC server.
type oidcOptions struct {
	issuer       string // empty: the host of the request
	jwksURI      string // empty: jwks.json below the issuer
	pathPrefix   string // "" or "/path"
	allowedHosts []string
	algorithm    string
	tls          bool
}

// newOIDC serves the discovery document and the keys that verify JWTs.
func newOIDC(o oidcOptions, c *ca) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+o.pathPrefix+"/.well-known/openid-configuration", func(w http.ResponseWriter, r *http.Request) {
		if o.issuer == "" { // a shared cache must not give one client's host to the others
			w.Header().Set("Cache-Control", "no-store")
		}
		writeJSON(w, o.discovery(r.Host))
	})
	mux.HandleFunc("GET "+o.pathPrefix+"/jwks.json", func(w http.ResponseWriter, _ *http.Request) {
		s := c.current.Load()
		if s == nil {
			http.Error(w, "the keys are not loaded yet", http.StatusServiceUnavailable)
			return
		}
		writeJSON(w, json.RawMessage(s.material.JWKS))
	})
	outer := http.NewServeMux()
	outer.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		if c.current.Load() == nil {
			http.Error(w, "not ready: the keys are not loaded yet", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	outer.Handle("/", o.onlyAllowedHosts(mux))
	return outer
}

type discovery struct {
	Issuer        string   `json:"issuer"`
	JWKSURI       string   `json:"jwks_uri"`
	ResponseTypes []string `json:"response_types_supported"`
	SubjectTypes  []string `json:"subject_types_supported"`
	Algorithms    []string `json:"id_token_signing_alg_values_supported"`
	Claims        []string `json:"claims_supported"`
}

func (o oidcOptions) discovery(host string) discovery {
	issuer := o.issuer
	if issuer == "" {
		scheme := "https"
		if !o.tls {
			scheme = "http"
		}
		issuer = scheme + "://" + host + o.pathPrefix
	}
	uri := o.jwksURI
	if uri == "" {
		uri = strings.TrimSuffix(issuer, "/") + "/jwks.json"
	}
	return discovery{
		Issuer: issuer, JWKSURI: uri, ResponseTypes: []string{"id_token"}, SubjectTypes: []string{"public"},
		Algorithms: []string{o.algorithm}, Claims: []string{"sub", "iss", "aud", "exp", "iat", "nbf"},
	}
}

// onlyAllowedHosts rejects requests to other hosts than the allowed ones. The discovery
// document contains the host of the request, which an attacker could choose otherwise. So h
// sees only the host that was checked.
func (o oidcOptions) onlyAllowedHosts(h http.Handler) http.Handler {
	if len(o.allowedHosts) == 0 || slices.Contains(o.allowedHosts, "*") {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requested := cmp.Or(r.Header.Get("X-Forwarded-Host"), r.Host) // a proxy sets the header
		name := requested
		if host, port, err := net.SplitHostPort(requested); err == nil && strings.Trim(port, "0123456789") == "" {
			name = host
		}
		if !slices.Contains(o.allowedHosts, requested) && !slices.Contains(o.allowedHosts, name) {
			http.Error(w, "this host is not allowed: see --oidc-allowed-hosts", http.StatusForbidden)
			return
		}
		checked := r.Clone(r.Context())
		checked.Host = requested
		h.ServeHTTP(w, checked)
	})
}

func writeJSON(w http.ResponseWriter, v any) {
	data, err := json.Marshal(v)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(data) // an error means that the client has disconnected
}
