package localservice

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// "dapr run" gives a sidecar these environment variables.
const (
	// FolderEnv is the directory of the service.
	FolderEnv = "DAPR_LOCAL_SERVICE"
	// StarterEnv is the address for AskToStart. The sidecar cannot start the service itself, because the
	// processes that it starts end with the run.
	StarterEnv = "DAPR_LOCAL_STARTER"
	// ProviderEnv is another address for AskToStart, at which "dapr run" starts only what the app's files need now.
	ProviderEnv = "DAPR_LOCAL_PROVIDER"
)

// DetachEnv makes "controlplane" start itself again and exit, if it is not empty. It is a variable and not a flag, because
// an installed runtime of an earlier version must ignore it.
const DetachEnv = "DAPR_LOCAL_DETACH"

// ServeStarts responds to AskToStart until the listener is closed. A connection is a request, and the response is
// the text of the error of start.
func ServeStarts(l net.Listener, start func() error) {
	for {
		conn, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // such as too many open files
			time.Sleep(100 * time.Millisecond)
			continue
		}
		if err := start(); err != nil {
			_, _ = io.WriteString(conn, err.Error()) // the sidecar may have left
		}
		_ = conn.Close()
	}
}

// AskToStart asks the "dapr run" at the address to start the service, and waits until that is done.
func AskToStart(ctx context.Context, address string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("the local service does not run, and \"dapr run\", which would start it, does not respond: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // the read then fails
	text, err := io.ReadAll(io.LimitReader(conn, maxResponse))
	if err == nil && len(text) > 0 {
		err = errors.New(string(text))
	}
	if err != nil {
		return fmt.Errorf("start the local service: %w", err)
	}
	return nil
}
