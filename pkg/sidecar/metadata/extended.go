package metadata

import (
	"maps"
	"net/http"
	"sync"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// Callers can set this much metadata: the number of keys, and sizes in bytes.
const (
	maxMetadata      = 100
	maxMetadataKey   = 256
	maxMetadataValue = 64 << 10
)

// Extended is the metadata that callers set. The zero value is empty and safe for concurrent use.
type Extended struct {
	// Stored, if set before the first use, is called for every new value.
	Stored func(key, value string) error
	// With, if set before the first use, returns the values together with those of another source.
	With func(values map[string]string) map[string]string

	mu     sync.RWMutex
	values map[string]string
}

func (e *Extended) all() map[string]string {
	e.mu.RLock()
	all := maps.Clone(e.values)
	e.mu.RUnlock()
	if e.With != nil {
		all = e.With(all)
	}
	if all == nil {
		all = make(map[string]string)
	}
	return all
}

// set checks and sets one value.
func (e *Extended) set(key, value string) error {
	refuse := func(format string, args ...any) error {
		return apierror.New("ERR_MALFORMED_REQUEST", http.StatusBadRequest, codes.InvalidArgument, format, args...)
	}
	switch {
	case key == "":
		return refuse("the metadata key is empty")
	case key == instances.PauseEntry:
		return refuse("the metadata key %q belongs to the sidecar: use another one", key)
	case len(key) > maxMetadataKey:
		return refuse("the metadata key has %d bytes; the limit is %d", len(key), maxMetadataKey)
	case len(value) > maxMetadataValue:
		return refuse("the value of metadata %q has %d bytes; the limit is %d", key, len(value), maxMetadataValue)
	case !e.add(key, value):
		return refuse("metadata %q is not set, because there are %d keys already", key, maxMetadata)
	case e.Stored == nil:
		return nil
	}
	if err := e.Stored(key, value); err != nil {
		return apierror.New("ERR_METADATA_SET", http.StatusInternalServerError, codes.Internal, "metadata %q was set, but not in the machine's registry: %w", key, err)
	}
	return nil
}

// add sets a value, unless there are too many keys.
func (e *Extended) add(key, value string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, known := e.values[key]; !known && len(e.values) >= maxMetadata {
		return false
	}
	if e.values == nil {
		e.values = make(map[string]string)
	}
	e.values[key] = value
	return true
}

// keyOutdated is the metadata that says which components and endpoints are in use
// in an old version, and why.
const keyOutdated = "outdated"

// SetOutdated sets the metadata "outdated", or removes it if text is empty. It returns the error of Stored.
func (e *Extended) SetOutdated(text string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.values == nil {
		e.values = make(map[string]string)
	}
	if e.values[keyOutdated] = text; text == "" {
		delete(e.values, keyOutdated)
	}
	if e.Stored == nil {
		return nil
	}
	return e.Stored(keyOutdated, text)
}
