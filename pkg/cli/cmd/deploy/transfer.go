package deploy

import (
	"io"
	"sync"
	"sync/atomic"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// transfer shows the progress of a backup on its way to or from the cluster, from its first byte to its last.
type transfer struct {
	*cmdutil.Factory
	verb string
	size int64

	done atomic.Int64
	// mu guards hide, which is nil until the first byte.
	mu   sync.Mutex
	hide func()
}

// Write counts the bytes.
func (t *transfer) Write(part []byte) (int, error) {
	t.mu.Lock()
	if t.hide == nil {
		t.hide = sync.OnceFunc(cmdutil.ShowProgress(t.Factory, t.describe))
	}
	t.mu.Unlock()
	if t.done.Add(int64(len(part))) >= t.size {
		t.stop()
	}
	return len(part), nil
}

func (t *transfer) counted(r io.Reader) io.Reader { return io.TeeReader(r, t) }

func (t *transfer) describe() string {
	return t.verb + ": " + quantity.Format(t.done.Load()) + " of " + quantity.Format(t.size)
}

func (t *transfer) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hide != nil {
		t.hide()
	}
}
