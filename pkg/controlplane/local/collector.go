package local

import (
	"log/slog"
	"net/http"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/traces"
)

// collector receives the traces of the apps on a port.
type collector struct{ server *http.Server }

// startCollector starts a collector. The error wraps freeport.ErrInUse if another program has the
// port.
func startCollector(store *traces.Store, port int, log *slog.Logger) (*collector, error) {
	l, err := listen(port, log)
	if err != nil {
		return nil, err
	}
	c := &collector{store.NewServer()}
	go c.server.Serve(l) //nolint:errcheck // it ends with close
	return c, nil
}

func (c *collector) String() string { return "collector of traces" }

// clients returns 0: the apps that send traces use the service anyway.
func (c *collector) clients() int { return 0 }

func (c *collector) close() error { return c.server.Close() }
