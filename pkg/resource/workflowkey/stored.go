package workflowkey

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// maxStoredInput limits an input in a binary store, in bytes. By default, the SDKs read no larger one either.
	maxStoredInput = 16 << 20
	// maxReading limits the bytes of the stored inputs that are read at once.
	maxReading = 64 << 20
	// readTimeout limits how long a start waits for its stored input, with all attempts.
	readTimeout = 10 * time.Second
	// retryEvery is the pause after a temporary error of a store.
	retryEvery = 500 * time.Millisecond
)

// Files has the app's binary stores.
type Files interface {
	// Open opens a file. Many goroutines call it. It may block, as may reading the file, until ctx ends. An
	// *apierror.Error with a status below 500 is permanent, and any other error is temporary.
	Open(ctx context.Context, store, name string) (io.ReadCloser, error)
}

// Deriver derives keys also from the inputs that an SDK keeps in a binary store. It is safe for concurrent use.
type Deriver struct {
	files   Files
	reading *semaphore.Weighted
}

// NewDeriver returns a Deriver. files is nil if there are no binary stores.
func NewDeriver(files Files) *Deriver { return &Deriver{files, semaphore.NewWeighted(maxReading)} }

// Key is Expression.Key, but first reads an input that is a reference. Its error may name the store and the file, and
// never quotes the content.
func (d *Deriver) Key(ctx context.Context, e Expression, serialized string) (string, error) {
	ref, stored := workflowhistory.ReferenceIn(serialized)
	if !stored {
		return e.Key(ctx, serialized)
	}
	if err := d.check(ref); err != nil {
		return "", errStored(err)
	}
	limited, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if err := d.reading.Acquire(limited, ref.Size); err != nil {
		return "", errStored(fmt.Errorf("the sidecar was busy reading other inputs for %s: check the store, or start fewer large instances at once", readTimeout))
	}
	defer d.reading.Release(ref.Size)
	content, err := d.readWithRetries(limited, ref)
	if err != nil {
		return "", errStored(err)
	}
	if sum := sha256.Sum256(content); hex.EncodeToString(sum[:]) != ref.SHA256 {
		return "", errStored(fmt.Errorf("the file %q differs from the size or hash in its reference: do not change such files", ref.File))
	}
	return e.Key(ctx, string(content))
}

func errStored(cause error) error { return fmt.Errorf("the input is in a binary store, and %w", cause) }

// check returns an error for a reference whose file must not be read.
func (d *Deriver) check(ref workflowhistory.Reference) error {
	// Whoever starts an instance writes its reference. This rule keeps another app from reading the store's other files.
	namedByHash := len(ref.SHA256) == 2*sha256.Size && strings.HasSuffix(ref.File, "/"+ref.SHA256)
	switch {
	case d.files == nil:
		return errors.New("this sidecar has none")
	case ref.Version != 1 || ref.Size < 0:
		return errors.New("its reference is malformed or is not of version 1: pass the input inline")
	case len(ref.Stages) > 0:
		return errors.New("the app has transformed it with stages, which the sidecar cannot reverse: store it as plain JSON")
	case !namedByHash:
		return errors.New("the name of its file does not end with its SHA-256: let the SDK name the file")
	case ref.Size > maxStoredInput:
		return fmt.Errorf("has %d bytes, while the limit for a key is %d MiB: pass a small input that names the large data", ref.Size, maxStoredInput>>20)
	}
	return nil
}

// readWithRetries outlasts a short outage of the store, during which instances would escape the limits of their keys.
func (d *Deriver) readWithRetries(ctx context.Context, ref workflowhistory.Reference) ([]byte, error) {
	var cause error
	for {
		content, err := d.read(ctx, ref)
		if err == nil {
			return content, nil
		}
		if e, ok := errors.AsType[*apierror.Error](err); ok && e.HTTP < http.StatusInternalServerError {
			return nil, fmt.Errorf("cannot be read: %w; this app needs the store that has the file, so check the component's name, scopes and prefix", err)
		}
		if cause == nil || ctx.Err() == nil { // The store's own error says more than the timeout does.
			cause = err
		}
		if !backoff.Sleep(ctx, retryEvery) {
			return nil, fmt.Errorf("the store has not delivered it within %s: %w", readTimeout, cause)
		}
	}
}

// read returns at most one byte more than the reference announces, which gives a longer file another hash.
func (d *Deriver) read(ctx context.Context, ref workflowhistory.Reference) ([]byte, error) {
	file, err := d.files.Open(ctx, ref.Store, ref.File)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, ref.Size+1))
}
