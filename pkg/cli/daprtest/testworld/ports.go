package testworld

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
)

// An app may bind its port long after it was chosen, and a kept store binds its port again days later. So these ports
// lie below those that the system gives to programs that name none.
const (
	firstPort = 30000
	lastPort  = 32767
)

func (e *environment) reservePort() (int, error) {
	port, reservation, err := reserveAny()
	if err == nil {
		e.closers = append(e.closers, reservation)
	}
	return port, err
}

// reserveAny reserves a port of the range at random.
func reserveAny() (int, io.Closer, error) {
	for _, offset := range rand.Perm(lastPort - firstPort + 1) {
		if reservation, err := reserve(firstPort + offset); err == nil {
			return firstPort + offset, reservation, nil
		}
	}
	return 0, nil, fmt.Errorf("no port from %d to %d is free", firstPort, lastPort)
}

// reserve keeps other environments from a free TCP port, also those of other processes, by binding the same number for UDP.
func reserve(port int) (io.Closer, error) {
	reservation, err := net.ListenPacket("udp", loopback(port))
	if err != nil {
		return nil, err
	}
	probe, err := freeport.Listen("127.0.0.1", port, "")
	if err == nil {
		err = probe.Close()
	}
	if err != nil {
		return nil, errors.Join(err, reservation.Close())
	}
	return reservation, nil
}

// namesPort reports whether the user has chosen the port of an app.
func namesPort(app *runner.RunOptions) bool { return app.AppPort > 0 && !app.FreeAppPort }

func loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }
