package app

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
)

// Upgrades returns the protocols in the values of the header Upgrade that can pass through sidecars, as
// a value for Request.Upgrade.
//
// It leaves out HTTP itself and TLS. Clients offer those with ordinary requests, for their connection
// to the sidecar. They would also carry further requests past the access rules. It also leaves out the
// protocol of sessions, with which a caller could make the sidecar join itself.
func Upgrades(header ...string) string {
	return strings.Join(slices.DeleteFunc(protocols(header...), func(p string) bool {
		return slices.Contains([]string{"h2c", "h2", "http", "tls", joinapi.Upgrade}, protocolName(p))
	}), ", ")
}

func protocols(lists ...string) []string {
	return strings.FieldsFunc(strings.Join(lists, ","), func(r rune) bool { return r == ',' || r == ' ' || r == '\t' })
}

// protocolName returns a protocol without its version, in lower case.
func protocolName(p string) string {
	name, _, _ := strings.Cut(p, "/")
	return strings.ToLower(name)
}

// Offers reports whether Upgrade lists the protocol, in any version.
func (r *Request) Offers(protocol string) bool {
	return slices.ContainsFunc(protocols(r.Upgrade), func(p string) bool { return protocolName(p) == protocolName(protocol) })
}

// SetUpgrade sets the headers that name the protocols of an upgrade. It does nothing without protocols.
func SetUpgrade(h http.Header, protocols string) {
	if protocols != "" {
		h["Connection"], h["Upgrade"] = []string{"Upgrade"}, []string{protocols}
	}
}

// upgrade sends out, which is req as an HTTP request, over a connection of its own.
func upgrade(rt http.RoundTripper, out *http.Request, req *Request) (*Response, error) {
	SetUpgrade(out.Header, req.Upgrade)
	in, err := onlyHTTP1(rt).RoundTrip(out)
	if err != nil {
		return nil, err
	}
	if in.StatusCode != http.StatusSwitchingProtocols {
		return fromHTTP(in)
	}
	chosen := protocols(in.Header["Upgrade"]...)
	conn, ok := in.Body.(Tunnel)
	if !ok || len(chosen) == 0 || slices.ContainsFunc(chosen, func(p string) bool { return !req.Offers(p) }) {
		in.Body.Close()
		return nil, fmt.Errorf(`a 101 response needs the headers "Connection: Upgrade" and "Upgrade" with an offered protocol (%s), but has %q and %q`,
			req.Upgrade, in.Header.Get("Connection"), in.Header.Get("Upgrade"))
	}
	RemoveHopByHop(in.Header)
	SetUpgrade(in.Header, strings.Join(chosen, ", "))
	return &Response{Status: in.StatusCode, Header: in.Header, Tunnel: conn}, nil
}

// onlyHTTP1 returns a transport like rt that keeps no connections and does not use HTTP/2, which has no upgrades.
func onlyHTTP1(rt http.RoundTripper) http.RoundTripper {
	switch wrapper := rt.(type) {
	case *client:
		rt = wrapper.other.current.Load()
	case *renewedTransport:
		rt = wrapper.current.Load()
	case joinapi.OnceTransport: // only requests on reused connections are retried
		rt = wrapper.Transport
	}
	t, ok := rt.(*http.Transport)
	if !ok {
		return rt
	}
	t = t.Clone()
	t.DisableKeepAlives, t.TLSNextProto, t.Protocols = true, nil, new(http.Protocols)
	t.Protocols.SetHTTP1(true)
	if t.TLSClientConfig != nil {
		t.TLSClientConfig.NextProtos = nil
	}
	return t
}
