package deadpeer

import (
	"net/http"
	"time"
)

// InternetTransport returns a transport like the standard one, whose connections fail when the server has gone silent.
// The CLI uses the transport for downloads and for registries.
func InternetTransport() *http.Transport {
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: Dialer(30 * time.Second).DialContext, ForceAttemptHTTP2: true,
		TLSHandshakeTimeout: 10 * time.Second, IdleConnTimeout: 90 * time.Second,
	}
}
