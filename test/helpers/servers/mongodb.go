package servers

import (
	"os/exec"
	"testing"
)

// MongoDB starts a MongoDB server with further arguments, and returns its address, host:port. With
// --replSet, the caller initiates the replica set.
func MongoDB(tb testing.TB, arguments ...string) string {
	tb.Helper()
	program := find(tb, "mongod", conda(tb))
	return start(tb, "", func(dir, port string) *exec.Cmd {
		return exec.Command(program, append([]string{
			"--bind_ip", "127.0.0.1", "--port", port, "--nounixsocket", "--dbpath", dir, "--wiredTigerCacheSizeGB", "0.25",
			"--setParameter", "diagnosticDataCollectionEnabled=false", "--setParameter", "shutdownTimeoutMillisForSignaledShutdown=0",
			"--setParameter", "ttlMonitorEnabled=false", // expired documents stay, as they do for up to a minute otherwise
		}, arguments...)...)
	}, func(address string) error {
		return talk(address, "", "") // it listens when it is ready
	})
}
