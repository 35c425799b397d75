//go:build linux

package e2e

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"syscall"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// broker uses the message broker that "dapr run" starts, or kills it:
//
//	broker publish TOPIC TEXT
//	broker receive TOPIC TEXT    waits for the next message, which must be TEXT
//	broker reserve               before its first start: it gets its ports again after a kill
//	broker kill
func broker(ts *testscript.TestScript, neg bool, args []string) {
	dir := localservice.Folder(ts.Getenv("HOME") + "/.dapr/data")
	if neg || len(args) != 1 && len(args) != 3 {
		ts.Fatalf("usage: broker publish|receive TOPIC TEXT, or broker reserve|kill")
	}
	if args[0] == "reserve" {
		ts.Check(servers.ReserveLocalPorts(dir))
		return
	}
	s, err := localservice.Read(dir)
	ts.Check(err)
	if args[0] == "kill" {
		ts.Check(syscall.Kill(s.PID, syscall.SIGKILL))
		if !eventually.Holds(patience, func() bool { return !slices.Contains(processesOf(ts.Getenv("HOME")), s.PID) }) {
			ts.Fatalf("process %d still runs", s.PID)
		}
		return
	}
	key, err := nkeys.FromSeed([]byte(s.BrokerKey))
	ts.Check(err)
	public, err := key.PublicKey()
	ts.Check(err)
	conn, err := nats.Connect(s.Broker, nats.Nkey(public, key.Sign), nats.Timeout(patience))
	ts.Check(err)
	defer conn.Close()
	js, err := conn.JetStream(nats.MaxWait(patience))
	ts.Check(err)
	topic, text := args[1], args[2]
	if args[0] == "publish" {
		_, err = js.Publish(topic, []byte(text))
		ts.Check(err)
		return
	}
	sub, err := js.SubscribeSync(topic, nats.Durable("test"), nats.BindStream("topics"))
	ts.Check(err)
	m, err := sub.NextMsg(patience)
	ts.Check(err)
	ts.Check(m.AckSync())
	if string(m.Data) != text {
		ts.Fatalf("received %q, want %q", m.Data, text)
	}
}

// logService ends the local service, and logs its output with the stacks of its goroutines.
func logService(ts *testscript.TestScript) {
	dir := localservice.Folder(ts.Getenv("HOME") + "/.dapr/data")
	if s, err := localservice.Read(dir); err == nil && localservice.Running(dir) && syscall.Kill(s.PID, syscall.SIGQUIT) == nil {
		eventually.Holds(patience, func() bool { return !localservice.Running(dir) })
		text, _ := os.ReadFile(localservice.Log(dir))
		ts.Logf("the local service:\n%s", text)
	}
}

// isLocalService reports whether a process is the service that all apps of a user share.
// It outlives them.
func isLocalService(pid int) bool {
	line, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cmdline")
	return err == nil && bytes.Contains(line, []byte("controlplane\x00local\x00"))
}
