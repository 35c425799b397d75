package localservice

import (
	"bufio"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
)

// RedisData returns the path of the file with the data of the embedded Redis on a port. The file
// is missing or empty if the embedded Redis has never had data.
func RedisData(dir string, port int) string {
	return filepath.Join(dir, "redis", strconv.Itoa(port))
}

// RedisMark returns the path of the file that exists if a real Redis server has responded on a port.
// No embedded Redis starts there, because apps would not notice that their data has changed.
func RedisMark(dir string, port int) string { return RedisData(dir, port) + ".real" }

// MarkRedis creates the file of RedisMark.
func MarkRedis(dir string, port int) error {
	path := RedisMark(dir, port)
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return os.WriteFile(path, []byte("A Redis server has answered on this port. Delete this file to allow a stand-in there.\n"), 0o600)
}

// Redis says what responds on a port.
type Redis int

// The results of ProbeRedis.
const (
	// NoRedis means that nothing listens, or that the program does not respond as Redis does.
	NoRedis Redis = iota
	// StandInRedis is an embedded Redis.
	StandInRedis
	// RealRedis is any other server with the protocol of Redis, also one that wants a password.
	RealRedis
)

// ProbeRedis asks what responds on a port of this machine's loopback addresses.
func ProbeRedis(port int) Redis {
	return max(probe("127.0.0.1", port), probe("::1", port))
}

func probe(host string, port int) Redis {
	address := net.JoinHostPort(host, strconv.Itoa(port))
	if runtime.GOOS == "windows" && !freeport.Answers(address) { // there, a dial to a closed port takes seconds
		return NoRedis
	}
	const timeout = 5 * time.Second
	conn, err := net.DialTimeout("tcp", address, timeout)
	if err != nil {
		return NoRedis
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(timeout)) // after these errors, there is no response
	_, _ = conn.Write([]byte("*2\r\n$5\r\nHELLO\r\n$1\r\n2\r\n"))
	// The response is an error, or an array that begins with "server" and the server's name.
	lines := bufio.NewScanner(conn)
	for i := 0; i < 5 && lines.Scan(); i++ {
		switch line := lines.Text(); {
		case i == 0 && strings.HasPrefix(line, "-"):
			return RealRedis
		case i == 2 && line != "server":
			return NoRedis
		case i == 4 && line == "miniredis":
			return StandInRedis
		case i == 4:
			return RealRedis
		}
	}
	_ = lines.Err() // with or without an error, that was no response of Redis
	return NoRedis
}
