package servers

import (
	"errors"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"testing"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
)

// FreePort returns a TCP port of 127.0.0.1 that nobody uses. No other test gets this port until
// the test program ends, so a server can start late, or stop and start again.
func FreePort(tb testing.TB) string {
	tb.Helper()
	return strconv.Itoa(FreePortNumber(tb))
}

// FreePortNumber is FreePort for callers that need a number.
func FreePortNumber(tb testing.TB) int {
	tb.Helper()
	port, err := ownPorts.take()
	if err != nil {
		tb.Fatal(err)
	}
	return port
}

// FindPort is FreePort for callers without a testing.TB.
func FindPort() (string, error) {
	port, err := ownPorts.take()
	return strconv.Itoa(port), err
}

// Tests use the ports from 10000 to 29999. The system chooses higher ones for programs that name
// no port, and for outgoing connections.
const firstPort, blocks, blockSize = 10_000, 200, 100

var ownPorts portPool

// portPool has the ports of one test program. Several programs run at a time, so each reserves
// blocks of ports. A block belongs to the program that has bound its first port for UDP. The
// system frees the block when that program ends.
type portPool struct {
	mu           sync.Mutex
	reservations []net.PacketConn // the garbage collector would close them otherwise
	next, end    int
}

func (p *portPool) take() (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		if p.next == p.end && !p.reserveBlock() {
			return 0, errors.New("all ports for tests are in use")
		}
		port := p.next
		p.next++
		// Do not listen to check the port: a child process that is just starting would keep it open for a moment.
		if !freeport.Answers("127.0.0.1:" + strconv.Itoa(port)) {
			return port, nil
		}
	}
}

func (p *portPool) reserveBlock() bool {
	for _, block := range rand.Perm(blocks) {
		first := firstPort + block*blockSize
		if c, err := net.ListenPacket("udp", "127.0.0.1:"+strconv.Itoa(first)); err == nil {
			p.reservations = append(p.reservations, c)
			p.next, p.end = first, first+blockSize
			return true
		}
	}
	return false
}
