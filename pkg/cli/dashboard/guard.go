package dashboard

import (
	"crypto/subtle"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
)

// policy lets the page load only its own files, run no inline script or style, and appear in no frame.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// fromThisPage sets the headers that protect every response, and refuses requests that another site has made.
func (s *Server) fromThisPage(w http.ResponseWriter, r *http.Request) bool {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin") // with no-referrer, forms would send the Origin null
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")

	if !ownHost(r) {
		http.Error(w, `The dashboard does not accept this host name. Open the URL that "dapr dashboard" printed.`, http.StatusForbidden)
		return false
	}
	origin, site := r.Header.Get("Origin"), r.Header.Get("Sec-Fetch-Site")
	// Other ports of localhost are the same site, so their pages would send the cookie.
	foreign := origin != "" && origin != "http://"+r.Host
	if site == "cross-site" || site == "same-site" {
		foreign = foreign || r.Method != http.MethodGet || r.Header.Get("Sec-Fetch-Dest") != "document"
	}
	if foreign {
		http.Error(w, "The dashboard does not accept cross-site requests.", http.StatusForbidden)
	}
	return !foreign
}

// ownHost reports whether the Host header is localhost, a loopback address, or the address at which the request
// has arrived. The DNS record of any other name could be made to point here. The port may be that of a tunnel.
func ownHost(r *http.Request) bool {
	host := (&url.URL{Host: r.Host}).Hostname()
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return strings.EqualFold(host, "localhost")
	}
	local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return ip.IsLoopback() || ok && local.AddrPort().Addr().Unmap() == ip
}

// admitted reports whether the request has the cookie. It responds to all others, and those with a token.
func (s *Server) admitted(w http.ResponseWriter, r *http.Request) bool {
	// The port tells apart the cookies of two dashboards for a client that ignores their paths.
	name := "dapr-dashboard-" + (&url.URL{Host: r.Host}).Port()
	query := r.URL.Query()
	token := query.Get("token")
	if r.Method == http.MethodGet && (same(token, s.token) || same(token, s.ticket) && !s.ticketUsed.Swap(true)) {
		// With Strict, a link from a terminal that runs in a browser would lose the cookie in the redirect.
		http.SetCookie(w, &http.Cookie{Name: name, Value: s.session, Path: s.prefix + "/", HttpOnly: true, SameSite: http.SameSiteLaxMode})
		query.Del("token")
		target := url.URL{Path: s.prefix + "/" + strings.TrimLeft(r.URL.Path, `/\`), RawQuery: query.Encode()}
		http.Redirect(w, r, target.String(), http.StatusSeeOther)
		return false
	}
	for _, cookie := range r.CookiesNamed(name) {
		if same(cookie.Value, s.session) {
			return true
		}
	}
	s.refuse(w, http.StatusUnauthorized, notice{
		Icon: "lock", Title: "Access token required",
		Text: `Open the URL that "dapr run" or this command printed. The token changes at each start.`, Command: "dapr dashboard",
	})
	return false
}

func same(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

// refuse responds with a page that has nothing but the notice.
func (s *Server) refuse(w http.ResponseWriter, status int, n notice) {
	writeHTML(w, status, s.render("refusal", n))
}
