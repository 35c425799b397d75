package servers

import (
	"bytes"
	"net"
	"sync"
	"testing"
	"time"
)

// Relay accepts clients, opens a connection to the server for each, and calls join with both. It
// returns the address for the clients.
func Relay(tb testing.TB, server string, join func(client, server net.Conn)) (address string) {
	tb.Helper()
	return relay(tb, func() string { return server }, join)
}

func relay(tb testing.TB, server func() string, join func(client, server net.Conn)) (address string) {
	tb.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			conn, err := net.Dial("tcp", server())
			if err != nil {
				_ = client.Close()
				continue
			}
			join(client, conn)
		}
	}()
	return l.Addr().String()
}

// Cable connects clients to a server until it is pulled. It counts connections, requests and round trips.
type Cable struct {
	Address string // for the clients

	mu     sync.Mutex
	pulled bool
	open   map[net.Conn]net.Conn // the server's end for each client's end
	delay  time.Duration
	// server is the address for new connections.
	server string
	// hung has the client's end of each connection that passes no data on.
	hung map[net.Conn]bool

	requests    int
	lastRequest time.Time
	// counting is true during RoundTrips. The next request begins a round trip if responded is true.
	counting, responded bool
	roundTrips          int
}

// pause is how long the clients must send nothing before RoundTrips assumes that they wait for a response.
const pause = 10 * time.Millisecond

// NewCable returns a cable to the server at the address, host:port.
func NewCable(tb testing.TB, server string) *Cable {
	tb.Helper()
	c := &Cable{open: make(map[net.Conn]net.Conn), server: server, hung: make(map[net.Conn]bool)}
	c.Address = relay(tb, c.currentServer, func(client, server net.Conn) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.pulled {
			_, _ = client.Close(), server.Close()
			return
		}
		c.open[client] = server
		go c.passRequests(client, server)
		go c.passResponses(client, server)
	})
	tb.Cleanup(c.Pull)
	return c
}

// readChunks calls pass with each read from the connection, until either fails.
func readChunks(from net.Conn, pass func([]byte) error) {
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		if err := pass(buffer[:n]); err != nil {
			return
		}
	}
}

func (c *Cable) passRequests(client, server net.Conn) {
	readChunks(client, func(data []byte) error {
		c.countRequest()
		if c.hangs(client) {
			return nil
		}
		_, err := server.Write(data)
		return err
	})
	_ = server.Close()
}

func (c *Cable) countRequest() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests++
	c.lastRequest = time.Now()
	if c.responded {
		c.roundTrips++
		c.responded = false
	}
}

func (c *Cable) passResponses(client, server net.Conn) {
	type response struct {
		data    []byte
		arrival time.Time
	}
	responses := make(chan response, 1024) // the delays of consecutive responses overlap
	go func() {
		defer close(responses)
		readChunks(server, func(data []byte) error {
			if c.hangs(client) {
				return nil
			}
			responses <- response{bytes.Clone(data), time.Now()}
			return nil
		})
	}()
	for a := range responses {
		for wait := c.release(a.arrival); wait > 0; wait = c.release(a.arrival) {
			time.Sleep(wait)
		}
		if _, err := client.Write(a.data); err != nil {
			_ = server.Close() // this ends the responses
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, client)
	_, _ = client.Close(), server.Close()
}

// release returns how much longer a response must wait. If that is not positive, the response counts as delivered.
func (c *Cable) release(arrival time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	wait := c.delay - time.Since(arrival)
	if c.counting {
		wait = max(wait, pause-time.Since(c.lastRequest))
	}
	if wait <= 0 {
		c.responded = true
	}
	return wait
}

// RoundTrips returns how often the clients wait for the server while f runs. The cable holds all responses until the
// clients are silent, so a pipeline counts once, and so do simultaneous requests on several connections. A busy machine
// can split a pipeline, so compare the result with a generous limit, such as 50 for 500 entries.
func (c *Cable) RoundTrips(f func()) int {
	c.mu.Lock()
	c.counting = true
	c.responded = true
	before := c.roundTrips
	c.mu.Unlock()
	f()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counting = false
	return c.roundTrips - before
}

// Requests returns how often clients have sent something so far. Writes in quick succession can count as one.
func (c *Cable) Requests() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.requests
}

// Connections returns the number of open connections.
func (c *Cable) Connections() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.open)
}

// SetDelay makes each round trip take that much longer, as with a distant server. It does not limit the throughput.
func (c *Cable) SetDelay(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.delay = d
}

// Pull closes all connections, and new ones until Plug is called.
func (c *Cable) Pull() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pulled = true
	for client, server := range c.open {
		_, _ = client.Close(), server.Close()
	}
	clear(c.open)
}

// Forget makes all open connections silent for good, towards the clients and the server, as a load balancer does that
// has lost its table. New connections work. Forgotten ones still count as open.
func (c *Cable) Forget(tb testing.TB) {
	tb.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for client, server := range c.open {
		Silence(tb, client)
		Silence(tb, server)
	}
}

// Hang makes the server seem to hang for all open connections: they accept data, and get none. New connections work, as
// they do when a load balancer has chosen another server of the cluster.
func (c *Cable) Hang() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for client := range c.open {
		c.hung[client] = true
	}
}

func (c *Cable) hangs(client net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hung[client]
}

// Redirect leads new connections to another server, as a name does after a switchover. Open connections stay.
func (c *Cable) Redirect(server string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.server = server
}

func (c *Cable) currentServer() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.server
}

// Plug lets clients connect again.
func (c *Cable) Plug() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pulled = false
}

// Replug closes all connections, and lets clients connect again at once.
func (c *Cable) Replug() {
	c.Pull()
	c.Plug()
}
