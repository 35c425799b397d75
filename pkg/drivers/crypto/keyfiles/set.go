package keyfiles

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"sync"

	contrib "github.com/dapr/components-contrib/crypto"
	"github.com/dapr/components-contrib/crypto/jwks"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	"github.com/lestrrat-go/jwx/v2/jwk"

	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// set is the library's driver for keys that are inline or at a URL, and a setFile otherwise.
type set struct {
	contrib.SubtleCrypto

	log logger.Logger
}

// NewSet returns the driver for a set of JSON Web Keys.
func NewSet(l logger.Logger) contrib.SubtleCrypto { return &set{jwks.NewJWKSCrypto(l), l} }

// Init implements contrib.SubtleCrypto.
func (s *set) Init(ctx context.Context, m contrib.Metadata) error {
	path, _ := m.GetProperty("jwks")
	if info, err := os.Stat(path); err == nil && !info.IsDir() {
		f := &setFile{local: local{library: s.SubtleCrypto}, path: path, log: s.log}
		f.RetrieveKeyFn = f.key
		s.SubtleCrypto = f
	}
	return s.SubtleCrypto.Init(ctx, m)
}

// GetComponentMetadata returns the settings for the catalog.
func (s *set) GetComponentMetadata() metadata.MetadataMap {
	return s.SubtleCrypto.(describer).GetComponentMetadata()
}

// ComputesLocally tells the block that only the errors that the driver marks as its own are not the caller's.
func (*set) ComputesLocally() {}

// setFile reads its file for each key, so that a change applies at once.
type setFile struct {
	local

	path string
	log  logger.Logger

	mu     sync.Mutex
	text   []byte // of keys
	keys   jwk.Set
	broken bool
}

// Init implements contrib.SubtleCrypto.
func (f *setFile) Init(context.Context, contrib.Metadata) error { return f.read() }

func (f *setFile) read() error {
	text, err := textfile.Read(f.path)
	if err != nil || f.keys != nil && bytes.Equal(text, f.text) {
		return err
	}
	keys, err := jwk.Parse(text)
	if err != nil {
		return fmt.Errorf("%s is not a JSON web key set: %w", f.path, err)
	}
	f.text, f.keys = text, keys
	return nil
}

func (f *setFile) key(_ context.Context, id string) (jwk.Key, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	err := f.read()
	if err != nil && !f.broken {
		f.log.Warnf("%v; the previous keys stay in use", err)
	}
	f.broken = err != nil
	key, found := f.keys.LookupKeyID(id)
	if !found {
		return nil, contrib.ErrKeyNotFound
	}
	return key, nil
}
