package workflowcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testworld"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// exitWait is how long a command may take to exit after its worker has disconnected, and still count as crashed.
const exitWait = 2 * time.Second

// worker is one start of the new code.
type worker struct {
	*hub
	// address is where the hub listens.
	address string
	command Command
	output  process.LastLines
	// stop ends the command and the server. It can be repeated.
	stop func() error
}

// startWorker starts the command with more variables, and waits for its worker. It listens at the address, if that is
// not empty and is free.
func startWorker(ctx context.Context, sidecar grpc.ClientConnInterface, r *reads, address string, launch Launch, env []string, timeout time.Duration) (*worker, error) {
	const anyPort = "127.0.0.1:0"
	l, err := net.Listen("tcp", cmp.Or(address, anyPort))
	if err != nil {
		l, err = net.Listen("tcp", anyPort)
	}
	if err != nil {
		return nil, err
	}
	refused := r.otherUsers.watch()
	w := &worker{address: l.Addr().String()}
	p, err := launch(append(env, "DAPR_GRPC_PORT="+strconv.Itoa(l.Addr().(*net.TCPAddr).Port)), &w.output)
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	h, server := newHub(ctx, sidecar, r)
	var background sync.WaitGroup
	background.Go(func() { h.lose(server.Serve(r.otherUsers.refuse(l))) }) // a worker gets the app's data
	background.Go(func() {
		select {
		case <-p.Done:
			h.lose(errDisconnected)
		case <-h.alive.Done():
		}
	})
	w.hub = h
	w.command = p
	w.stop = sync.OnceValue(func() error {
		err := p.Kill()
		server.Stop()
		background.Wait()
		return err
	})
	select {
	case <-h.connected:
		return w, nil
	case <-ctx.Done():
		return nil, errors.Join(context.Cause(ctx), w.stop())
	case <-p.Done:
		err = fmt.Errorf("the command has exited with code %d before it has connected a workflow worker", p.ExitCode())
	case <-refused:
		err = errors.New("the command has connected no workflow worker")
	case <-time.After(timeout):
		err = fmt.Errorf("the command has connected no workflow worker within %s (--start-timeout): it must take the sidecar's port from DAPR_GRPC_PORT", timeout)
	}
	stopErr := w.stop()
	err = r.otherUsers.explain(err)
	lines := w.output.Lines()
	if strings.Contains(strings.Join(lines, "\n"), "already in use") {
		err = fmt.Errorf("%w. To run beside the app, it must listen on the port in APP_PORT. %s", err, testworld.FrameworkAdvice)
	}
	if len(lines) > 0 {
		err = printable.KeepLines(fmt.Errorf("%w. Its last output:\n  %s", err, strings.Join(lines, "\n  ")))
	}
	return nil, errors.Join(err, stopErr)
}

// exitCode returns that of a command whose worker has disconnected, or false if it goes on running.
func (w *worker) exitCode() (int, bool) {
	select {
	case <-w.command.Done:
		return w.command.ExitCode(), true
	case <-time.After(exitWait):
		return 0, false
	}
}
