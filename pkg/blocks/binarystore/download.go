package binarystore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// Download is an open file. One goroutine reads and closes it.
type Download struct {
	Info

	content  io.ReadCloser
	read     int64
	open     *component.Instance[*store]
	fail     func(error) error
	cancel   context.CancelFunc // ends the driver's request
	watchdog *time.Timer
	stalled  chan struct{} // closed when no Read has returned for too long
}

// Stat describes a file without reading it.
func (b *Block) Stat(ctx context.Context, storeName, name string) (info Info, err error) {
	open, err := b.open(storeName, name)
	if err != nil {
		return Info{}, err
	}
	defer open.Release()
	s := open.Component
	err = call(ctx, s.target, opStat, func(ctx context.Context) (err error) {
		info, err = s.Stat(ctx, s.prefix+name)
		return err
	})
	return info, explain(err, errGet, storeName, name)
}

// Get opens a file, which the caller must close. Timeouts and retries apply until it is open.
func (b *Block) Get(ctx context.Context, storeName, name string) (*Download, error) {
	return b.download(ctx, storeName, name, Part{})
}

// GetPart is Get for a part of the version that Stat has described. Its error wraps ErrChanged if the store sends another
// version or other bytes.
func (b *Block) GetPart(ctx context.Context, storeName, name, version string, part Part) (*Download, error) {
	d, err := b.download(ctx, storeName, name, part)
	if err == nil && (d.Version != version || d.Size != part.Length) {
		return nil, d.fail(errors.Join(ErrChanged, d.Close()))
	}
	return d, err
}

func (b *Block) download(ctx context.Context, storeName, name string, part Part) (*Download, error) {
	open, err := b.open(storeName, name)
	if err != nil {
		return nil, err
	}
	s := open.Component
	d := &Download{open: open, stalled: make(chan struct{})}
	d.fail = func(err error) error { return errGet(storeName, name, s.target.Secrets.Err(err)) }
	if err := call(ctx, s.target, opGet, func(ctx context.Context) error { return d.begin(ctx, s.prefix+name, part) }); err != nil {
		open.Release()
		return nil, explain(err, errGet, storeName, name)
	}
	context.AfterFunc(ctx, d.cancel)
	stall := sync.OnceFunc(func() {
		close(d.stalled)
		d.cancel()
	})
	d.watchdog = time.AfterFunc(patience, stall)
	return d, nil
}

// begin opens the file with a context that outlives that of the attempt, if it succeeds in time.
func (d *Download) begin(attempt context.Context, name string, part Part) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(attempt))
	detach := context.AfterFunc(attempt, cancel)
	file, err := d.open.Component.Get(ctx, name, part)
	inTime := detach()
	if err == nil && !inTime {
		err = errors.Join(attempt.Err(), file.Close())
	}
	if err != nil {
		cancel()
		return err
	}
	d.content, d.Info, d.cancel = file.ReadCloser, file.Info, cancel
	return nil
}

// Read implements io.Reader. It returns io.EOF only after the whole file.
func (d *Download) Read(p []byte) (int, error) {
	n, err := d.content.Read(p)
	d.read += int64(n)
	if err == nil && d.read == d.Size {
		// A wrong checksum shows only now, and a client that has got all announced bytes would not notice the error.
		var more int64
		more, err = io.CopyN(io.Discard, d.content, 1)
		d.read += more
	}
	d.watchdog.Reset(patience)
	atEnd := err == io.EOF //nolint:errorlint // an error that wraps io.EOF is not the end
	if d.Size >= 0 && (d.read > d.Size || atEnd && d.read < d.Size) {
		return 0, d.fail(fmt.Errorf("the store has sent %d of %d bytes", d.read, d.Size))
	}
	if err == nil || atEnd {
		return n, err
	}
	select {
	case <-d.stalled:
		return 0, d.fail(errStalled)
	default:
		return 0, d.fail(err)
	}
}

// Close implements io.Closer.
func (d *Download) Close() error {
	defer d.open.Release()
	defer d.cancel()
	d.watchdog.Stop()
	return d.content.Close()
}
