package testworld

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
)

// An app may bind its port long after it was chosen, and a kept store binds its port again days later. So these ports
// lie below those that the system gives to programs that name none.
const (
	firstPort = 30000
	lastPort  = 32767
)

// reservePort returns the first TCP port that take accepts. It offers no port of another world: a port belongs to the
// world that has bound the same number for UDP.
func (w *world) reservePort(take func(port int) (bool, error)) (int, error) {
	for _, n := range rand.Perm(lastPort - firstPort + 1) {
		port := firstPort + n
		reservation, err := net.ListenPacket("udp", "127.0.0.1:"+strconv.Itoa(port))
		if err != nil {
			continue
		}
		w.reserved = append(w.reserved, reservation)
		if taken, err := take(port); taken || err != nil {
			return port, err
		}
	}
	return 0, fmt.Errorf("no port from %d to %d is free", firstPort, lastPort)
}
