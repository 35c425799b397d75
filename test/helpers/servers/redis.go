package servers

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// RedisPair is a primary with its replica. The fields are addresses, host:port.
type RedisPair struct{ Primary, Replica string }

// RedisWithReplica starts a Redis server with a replica.
func RedisWithReplica(tb testing.TB) RedisPair {
	tb.Helper()
	pair := RedisPair{redisWith(tb, dataSettings), redisWith(tb, dataSettings)}
	host, port, _ := net.SplitHostPort(pair.Primary)
	awaitRedis(tb, pair.Replica, "OK", "replicaof", host, port)
	awaitReplica(tb, pair)
	return pair
}

// RedisSentinel starts a Sentinel that watches a primary with the name "main". It returns the address of the Sentinel.
func RedisSentinel(tb testing.TB, primary string) string {
	tb.Helper()
	host, port, _ := net.SplitHostPort(primary)
	return redisWith(tb, fmt.Sprintf("sentinel monitor main %s %s 1\n", host, port), "--sentinel")
}

// RedisCluster starts a cluster of two primaries, each with a replica. The first has the hash slots below 8192.
func RedisCluster(tb testing.TB) [2]RedisPair {
	tb.Helper()
	var nodes [4]string
	for i := range nodes {
		bus := FreePort(tb)
		nodes[i] = redisWith(tb, dataSettings+"cluster-enabled yes\ncluster-port "+bus+"\n")
		awaitRedis(tb, nodes[i], "OK", "cluster", "set-config-epoch", i+1)
		if i < 2 {
			awaitRedis(tb, nodes[i], "OK", "cluster", "addslotsrange", i*8192, i*8192+8191)
		}
		host, port, _ := net.SplitHostPort(nodes[i])
		for _, other := range nodes[:i] {
			awaitRedis(tb, other, "OK", "cluster", "meet", host, port, bus)
		}
	}
	pairs := [2]RedisPair{{nodes[0], nodes[2]}, {nodes[1], nodes[3]}}
	for _, pair := range pairs {
		awaitRedis(tb, pair.Replica, "OK", "cluster", "replicate", awaitRedis(tb, pair.Primary, "", "cluster", "myid"))
	}
	for _, node := range nodes {
		awaitRedis(tb, node, "cluster_state:ok", "cluster", "info")
	}
	for _, pair := range pairs {
		awaitReplica(tb, pair)
	}
	return pairs
}

// RedisBehindProxy starts a server that has all keys, but refuses a command with keys in several hash slots, as the
// proxy of a hosted Redis with shards does. It is a cluster of one node.
func RedisBehindProxy(tb testing.TB) string {
	tb.Helper()
	address := redisWith(tb, dataSettings+"cluster-enabled yes\ncluster-announce-ip 127.0.0.1\ncluster-port "+FreePort(tb)+"\n")
	awaitRedis(tb, address, "OK", "cluster", "addslotsrange", 0, 16383)
	awaitRedis(tb, address, "cluster_state:ok", "cluster", "info")
	return address
}

// RedisWithout returns the address of a relay to a server that does not understand a command or an option, as an older
// version would not. The relay garbles the word, which is in lower case as go-redis sends it.
func RedisWithout(tb testing.TB, server, word string) string {
	tb.Helper()
	return Relay(tb, server, func(client, server net.Conn) {
		go func() {
			defer client.Close()
			_, _ = io.Copy(client, server)
		}()
		go func() {
			defer server.Close()
			// A line that is longer than the buffer is a value, and passes in parts.
			for in := bufio.NewReader(client); ; {
				line, err := in.ReadSlice('\n')
				if string(line) == word+"\r\n" {
					line[0] = '_'
				}
				if _, failed := server.Write(line); failed != nil || err != nil && !errors.Is(err, bufio.ErrBufferFull) {
					return
				}
			}
		}()
	})
}

const dataSettings = "save \"\"\nrepl-diskless-sync no\n"

// redisWith starts redis-server with the lines of a configuration file, and returns its address.
func redisWith(tb testing.TB, settings string, args ...string) string {
	tb.Helper()
	program := find(tb, "redis-server")
	return start(tb, "", func(dir, port string) *exec.Cmd {
		file := filepath.Join(dir, "redis.conf")
		if err := os.WriteFile(file, []byte("bind 127.0.0.1\nport "+port+"\n"+settings), 0o600); err != nil {
			tb.Fatal(err)
		}
		return exec.Command(program, append([]string{file}, args...)...)
	}, func(address string) error {
		return talk(address, "PING\r\n", "+PONG")
	})
}

func awaitReplica(tb testing.TB, pair RedisPair) {
	tb.Helper()
	awaitRedis(tb, pair.Replica, "master_link_status:up", "info", "replication")
	awaitRedis(tb, pair.Primary, "state=online", "info", "replication")
}

// awaitRedis sends a command until the response contains want, and returns that respond.
func awaitRedis(tb testing.TB, address, want string, command ...any) (response string) {
	tb.Helper()
	client := redis.NewClient(&redis.Options{Addr: address, Protocol: 2})
	defer client.Close()
	err := waitUntilReady(func() (err error) {
		if response, err = client.Do(tb.Context(), command...).Text(); err == nil && !strings.Contains(response, want) {
			err = fmt.Errorf("responded with %q", response)
		}
		return err
	}, nil)
	if err != nil {
		tb.Fatalf("%v: %v", command, err)
	}
	return response
}
