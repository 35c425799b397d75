package testworld

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/runner"
	"github.com/hyperdapr/dapr/pkg/system/freeport"
)

// An app may bind its port long after it was chosen, and a kept store binds its port again days later. So these ports
// lie below those that the system gives to programs that name none.
const (
	firstPort = 30000
	lastPort  = 32767
)

// reservePort returns a free TCP port that no other world has. A port belongs to the world that has bound the same
// number for UDP.
func (w *world) reservePort() (int, error) {
	for _, n := range rand.Perm(lastPort - firstPort + 1) {
		reservation, err := net.ListenPacket("udp", loopback(firstPort+n))
		if err != nil {
			continue
		}
		w.reserved = append(w.reserved, reservation)
		if l, err := freeport.Listen("127.0.0.1", firstPort+n, ""); err == nil {
			return firstPort + n, l.Close()
		}
	}
	return 0, fmt.Errorf("no port from %d to %d is free", firstPort, lastPort)
}

// namesPort reports whether the user has chosen the port of an app.
func namesPort(app *runner.RunOptions) bool { return app.AppPort > 0 && !app.FreeAppPort }

func loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }
