package deadpeer

import (
	"errors"
	"io"
	"net"
	"os"
	"time"

	"github.com/hyperdapr/dapr/pkg/network/socket"
)

// This file says how a Job waits for a proxy in its pod, such as that of Cloud SQL or of a service mesh.
// Kubernetes starts the next container without waiting until the proxy listens, and our Jobs run only once.

// LateProxyTimeout is how long a Job tries to reach its servers before it reports a failure.
const LateProxyTimeout = 20 * time.Second

// LateProxyMayCause reports whether a proxy that is still starting explains the error of a connection: nothing listens on the
// port, the unix domain socket is missing, or the connection ends without a response.
func LateProxyMayCause(err error) bool {
	if dial, ok := errors.AsType[*net.OpError](err); ok && errors.Is(dial, os.ErrNotExist) {
		return true
	}
	return errors.Is(err, socket.ErrRefused) || socket.IsReset(err) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}
