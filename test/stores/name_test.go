package stores

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// serverName stands for a name in DNS: new connections go to its current server, and open ones stay where they are.
type serverName struct {
	address string
	current atomic.Pointer[namedServer]
	slow    atomic.Bool // requests take long enough to overlap
}

type namedServer struct {
	address string
	hangs   atomic.Bool // it takes connections and bytes, and responds to nothing
}

// newName returns a name for the server whose address is in the text.
func newName(t *testing.T, server string) *serverName {
	t.Helper()
	n := new(serverName)
	n.point(server)
	n.address = serveTCP(t, func(client net.Conn) {
		to := n.current.Load()
		conn, err := net.Dial("tcp", to.address)
		if err != nil {
			return
		}
		defer conn.Close()
		pass := func(sink, source net.Conn) {
			for buffer := make([]byte, 32<<10); ; {
				size, err := source.Read(buffer)
				if to.hangs.Load() {
					<-t.Context().Done()
					return
				}
				if n.slow.Load() {
					time.Sleep(50 * time.Millisecond)
				}
				if _, lost := sink.Write(buffer[:size]); err != nil || lost != nil {
					sink.Close()
					return
				}
			}
		}
		go pass(client, conn)
		pass(conn, client)
	})
	return n
}

// point makes the name lead to the server whose address is in the text.
func (n *serverName) point(server string) {
	n.current.Store(&namedServer{address: loopbackAddress.FindString(server)})
}

// hang makes the current server hang for good, and returns its address.
func (n *serverName) hang() string {
	server := n.current.Load()
	server.hangs.Store(true)
	return server.address
}

// in returns the component with the name in place of the address in a setting.
func (n *serverName) in(s component.Spec, setting string) component.Spec {
	value := s.Metadata[setting]
	return with(s, setting, strings.Replace(value, loopbackAddress.FindString(value), n.address, 1))
}
