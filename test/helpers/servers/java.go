package servers

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// Jars returns the directory with the jars that .ci/deps installs under a name. Only the second tier has Java.
func Jars(tb testing.TB, name string) string {
	tb.Helper()
	tier.Second(tb, "needs Java")
	path := inProject(tb, ".cache/java/"+name)
	if _, err := os.Stat(path); err != nil {
		tb.Fatalf("%v: run make deps", err)
	}
	return path
}

// JavaOptions returns the options for a JVM that starts quickly, stays small, and writes only into dir.
func JavaOptions(classPath, dir string) []string {
	return []string{
		"-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData",
		"-Djava.net.preferIPv4Stack=true", "-Djava.io.tmpdir=" + dir, "-cp", classPath,
	}
}

func writeFile(tb testing.TB, dir, name, content string) (path string) {
	tb.Helper()
	path = filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		tb.Fatal(err)
	}
	return path
}

// cassandraSettings needs the port for clients and that for other members. The time-outs are for a busy machine.
// The limit of tombstones is a hundredth of the default, so that a test reaches it quickly.
const cassandraSettings = `
listen_address: 127.0.0.1
rpc_address: 127.0.0.1
native_transport_port: %s
storage_port: %s
seed_provider: [{class_name: org.apache.cassandra.locator.SimpleSeedProvider, parameters: [{seeds: "127.0.0.1:%[2]s"}]}]
partitioner: org.apache.cassandra.dht.Murmur3Partitioner
endpoint_snitch: SimpleSnitch
num_tokens: 1
commitlog_sync: periodic
commitlog_sync_period: 10s
read_request_timeout: 60s
range_request_timeout: 60s
write_request_timeout: 60s
request_timeout: 60s
native_transport_timeout: 60s
tombstone_failure_threshold: 1000
`

// cassandraLog replaces the default, which has every debug message.
const cassandraLog = `<configuration>
<appender name="out" class="ch.qos.logback.core.ConsoleAppender"><encoder><pattern>%date %level %msg%n</pattern></encoder></appender>
<root level="WARN"><appender-ref ref="out"/></root>
</configuration>`

// Cassandra starts an Apache Cassandra server and returns its address, host:port. Without a port for JMX, it opens none.
func Cassandra(tb testing.TB) string {
	tb.Helper()
	java := filepath.Join(Jars(tb, "cassandra-jdk"), "bin", "java") // it does not start on a current JDK
	libraries := Jars(tb, "cassandra")
	return start(tb, "", func(dir, port string) *exec.Cmd {
		args := append(JavaOptions(filepath.Join(libraries, "*"), dir), "-javaagent:"+filepath.Join(libraries, "jamm.jar"),
			"-Dcassandra.config=file://"+writeFile(tb, dir, "cassandra.yaml", fmt.Sprintf(cassandraSettings, port, FreePort(tb))),
			"-Dlogback.configurationFile="+writeFile(tb, dir, "logback.xml", cassandraLog),
			"-Dcassandra-foreground=yes", "-Dcassandra.storagedir="+dir, "-Dcassandra.logdir="+dir, "-Dcassandra.triggers_dir="+dir,
			// It need not wait for other members, nor for the disk.
			"-Dcassandra.skip_wait_for_gossip_to_settle=0", "-Dcassandra.ring_delay_ms=0", "-Dcassandra.shutdown_announce_in_ms=0",
			"-Dcassandra.unsafesystem=true", "-Dcassandra.test.flush_local_schema_changes=false")
		for _, name := range []string{
			"java.io", "java.lang", "java.lang.reflect", "java.nio", "java.util", "java.util.concurrent", "java.util.concurrent.atomic",
			"jdk.internal.misc", "jdk.internal.ref", "sun.nio.ch",
		} {
			args = append(args, "--add-opens=java.base/"+name+"=ALL-UNNAMED")
		}
		return exec.Command(java, append(args, "org.apache.cassandra.service.CassandraDaemon")...)
	}, func(address string) error {
		return talk(address, "\x04\x00\x00\x00\x05\x00\x00\x00\x00", "\x84\x00\x00\x00\x06") // OPTIONS and SUPPORTED
	})
}
