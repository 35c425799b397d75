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

// reservePort returns a free TCP port that no other environment has. An environment reserves a port, also against those of
// other processes, by binding the same number for UDP.
func (e *environment) reservePort() (int, error) {
	for _, offset := range rand.Perm(lastPort - firstPort + 1) {
		port := firstPort + offset
		reservation, err := net.ListenPacket("udp", loopback(port))
		if err != nil {
			continue
		}
		e.closers = append(e.closers, reservation)
		probe, err := freeport.Listen("127.0.0.1", port, "")
		if err != nil {
			continue
		}
		return port, probe.Close()
	}
	return 0, fmt.Errorf("no port from %d to %d is free", firstPort, lastPort)
}

// namesPort reports whether the user has chosen the port of an app.
func namesPort(app *runner.RunOptions) bool { return app.AppPort > 0 && !app.FreeAppPort }

func loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }
