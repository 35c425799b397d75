package resource

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// HTTPEndpoint gives a name to an external HTTP service, so that apps can invoke
// it like another app.
type HTTPEndpoint struct {
	Header
	Spec HTTPEndpointSpec `json:"spec"`
	Auth Auth             `json:"auth,omitzero"`
}

// HTTPEndpointSpec is the spec of an HTTPEndpoint.
type HTTPEndpointSpec struct {
	// BaseURL is the URL of the service. The path of the method is appended to it.
	BaseURL string `json:"baseUrl"`
	// Headers are added to every request.
	Headers   []NameValuePair `json:"headers,omitempty"`
	ClientTLS *ClientTLS      `json:"clientTLS,omitempty"`
}

// ignoredFields returns a field that many documents have, but that has no effect.
func (HTTPEndpointSpec) ignoredFields() []string { return []string{"version"} }

// ClientTLS holds the certificates for TLS connections to the service.
type ClientTLS struct {
	// RootCA verifies the certificate of the service.
	RootCA *TLSDocument `json:"rootCA,omitempty"`
	// Certificate is the sidecar's client certificate.
	Certificate *TLSDocument `json:"certificate,omitempty"`
	// PrivateKey belongs to the client certificate.
	PrivateKey *TLSDocument `json:"privateKey,omitempty"`
	// Renegotiation is Never, OnceAsClient or FreelyAsClient. Default: Never.
	Renegotiation string `json:"renegotiation,omitempty"`
}

// TLSDocument is PEM text, or a reference to a secret that holds it.
type TLSDocument struct {
	// Value is the PEM text.
	Value        *Value        `json:"value,omitempty"`
	SecretKeyRef *SecretKeyRef `json:"secretKeyRef,omitempty"`
}

func (e *HTTPEndpoint) validate(d *decoder) {
	d.require("spec.baseUrl", e.Spec.BaseURL != "")
	if u, err := url.Parse(e.Spec.BaseURL); e.Spec.BaseURL != "" && (err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https")) {
		d.problem("spec.baseUrl", `%q is not a URL such as "https://api.example.com"`, withoutLogin(e.Spec.BaseURL))
	}
	validatePairs(d, "spec.headers", e.Spec.Headers)
	if e.Spec.ClientTLS != nil {
		d.oneOf("spec.clientTLS.renegotiation", e.Spec.ClientTLS.Renegotiation, "Never", "OnceAsClient", "FreelyAsClient")
	}
}

// withoutLogin returns an invalid URL for a message. Its password can be anywhere before the last "@".
func withoutLogin(address string) string {
	if at := strings.LastIndex(address, "@"); at >= 0 {
		address = "***" + address[at:]
	}
	return secrettext.Mask(address)
}

// tlsPairs returns the TLS documents that are set, by field name.
func (e *HTTPEndpoint) tlsPairs() []NameValuePair {
	t := e.Spec.ClientTLS
	if t == nil {
		return nil
	}
	var pairs []NameValuePair
	for _, doc := range []struct {
		name string
		*TLSDocument
	}{{"rootCA", t.RootCA}, {"certificate", t.Certificate}, {"privateKey", t.PrivateKey}} {
		if doc.TLSDocument != nil {
			pairs = append(pairs, NameValuePair{Name: doc.name, Value: doc.Value, SecretKeyRef: doc.SecretKeyRef})
		}
	}
	return pairs
}

// SecretStore works like Component.SecretStore.
func (e *HTTPEndpoint) SecretStore(fallback string) string {
	if !slices.ContainsFunc(append(e.tlsPairs(), e.Spec.Headers...), NameValuePair.needsSecret) {
		return ""
	}
	return e.Auth.storeOr(fallback)
}

// Endpoint is an HTTPEndpoint after its references were resolved. It can hold
// secrets: never log it.
type Endpoint struct {
	Name    string
	BaseURL string
	Header  http.Header
	// RootCA, Certificate and PrivateKey are PEM text, or "" if they are not set.
	RootCA, Certificate, PrivateKey string
	// Renegotiation has the values of ClientTLS.Renegotiation. "" means Never.
	Renegotiation string
}

// Resolve replaces references and templates with their values. It returns the
// same errors as Component.Resolve.
func (e *HTTPEndpoint) Resolve(ctx context.Context, env Env) (Endpoint, error) {
	resolved := Endpoint{Name: e.Name(), BaseURL: e.Spec.BaseURL, Header: make(http.Header)}
	r := newResolver(env, e.Auth)
	headers := r.all(ctx, "header", e.Spec.Headers, func(p NameValuePair, value string) {
		resolved.Header.Add(p.Name, value)
	})
	tls := r.all(ctx, "clientTLS", e.tlsPairs(), func(p NameValuePair, value string) {
		switch p.Name {
		case "rootCA":
			resolved.RootCA = value
		case "certificate":
			resolved.Certificate = value
		case "privateKey":
			resolved.PrivateKey = value
		}
	})
	if e.Spec.ClientTLS != nil {
		resolved.Renegotiation = e.Spec.ClientTLS.Renegotiation
	}
	if err := errors.Join(headers, tls); err != nil {
		return Endpoint{}, fmt.Errorf("HTTP endpoint %s: %w", e.Name(), err)
	}
	return resolved, nil
}
