package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/network/relay"
	"github.com/hyperdapr/dapr/pkg/system/signals"
)

// relayRole takes the sidecar's place in the pod in which "dapr deploy" checks new code, and relays the ports in args to
// that command. It has already printed the error that it returns.
func relayRole(ctx context.Context, args []string, _ service.LookupEnv, stdout, stderr io.Writer) error {
	if len(args) == 1 && (args[0] == "--help" || args[0] == "-h") {
		_, err := fmt.Fprintln(stdout, "Usage: controlplane relay PORT...\n\nRelays ports of a pod to \"dapr deploy\", which starts this role itself.")
		return err
	}
	err := serveRelay(ctx, args)
	if err != nil {
		fmt.Fprintln(stderr, "relay:", err)
	}
	return err
}

func serveRelay(ctx context.Context, ports []string) error {
	if len(ports) == 0 {
		return service.Usagef("give the ports to relay, such as 3500 50001")
	}
	listeners := make(map[uint16]net.Listener)
	for _, text := range ports {
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return service.Usagef("%q is not a port: use a number up to 65535", text)
		}
		l, err := relay.Listen(uint16(port))
		if err != nil {
			return err
		}
		defer l.Close()
		listeners[uint16(port)] = l
	}
	control, err := relay.Listen(relay.ControlPort)
	if err != nil {
		return err
	}
	sig, stop := signals.Notify(ctx)
	defer stop()
	return relay.Serve(sig.Stop, control, listeners)
}
