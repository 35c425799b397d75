// Package internet has the transport for servers outside the machine and the cluster, such as registries.
package internet

import (
	"net/http"
	"time"

	"github.com/hyperdapr/dapr/pkg/internal/network/deadpeer"
)

// Transport returns a transport like the standard one, whose connections fail when the server has gone silent.
func Transport() *http.Transport {
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: deadpeer.Dialer(30 * time.Second).DialContext, ForceAttemptHTTP2: true,
		TLSHandshakeTimeout: 10 * time.Second, IdleConnTimeout: 90 * time.Second,
	}
}
