// Package keyfiles has the drivers of crypto.dapr.localstorage and crypto.dapr.jwks.
//
// The drivers of the component library cannot read files with a byte order mark or in UTF-16. These
// read the files themselves, and leave the rest to the library.
package keyfiles

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	contrib "github.com/dapr/components-contrib/crypto"
	"github.com/dapr/components-contrib/crypto/localstorage"
	"github.com/dapr/components-contrib/metadata"
	kitcrypto "github.com/dapr/kit/crypto"
	"github.com/dapr/kit/logger"
	"github.com/lestrrat-go/jwx/v2/jwk"

	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// rawSizes are the sizes of symmetric keys, in bytes. A file of such a size may look like text by chance.
var rawSizes = []int{16, 24, 32, 48, 64}

var contentTypes = map[string]string{".json": "application/json", ".pem": "application/x-pem-file"}

// local does the cryptography with the keys that its RetrieveKeyFn finds.
type local struct {
	contrib.LocalCryptoBaseComponent

	library contrib.SubtleCrypto
}

// Features implements contrib.SubtleCrypto.
func (l *local) Features() []contrib.Feature { return []contrib.Feature{} }

// GetComponentMetadata returns the settings for the catalog.
func (l *local) GetComponentMetadata() metadata.MetadataMap {
	return l.library.(describer).GetComponentMetadata()
}

// Close implements io.Closer.
func (l *local) Close() error { return l.library.Close() }

type describer interface{ GetComponentMetadata() metadata.MetadataMap }

type dir struct {
	local

	path string
}

// NewFolder returns the driver for a directory with one file for each key.
func NewFolder(l logger.Logger) contrib.SubtleCrypto {
	f := &dir{local: local{library: localstorage.NewLocalStorageCrypto(l)}}
	f.RetrieveKeyFn = f.key
	return f
}

// Init implements contrib.SubtleCrypto.
func (f *dir) Init(ctx context.Context, m contrib.Metadata) error {
	f.path, _ = m.GetProperty("path")
	return f.library.Init(ctx, m) // checks the directory
}

// ComputesLocally tells the block that only the errors that the driver marks as its own are not the caller's.
func (*dir) ComputesLocally() {}

func (f *dir) key(_ context.Context, name string) (jwk.Key, error) {
	if strings.Contains(name, "..") {
		return nil, errors.New("invalid key path: cannot contain '..'")
	}
	contentType := contentTypes[strings.ToLower(filepath.Ext(name))]
	read := textfile.Read
	if contentType == "" {
		read = readTextOrBinary
	}
	data, err := read(filepath.Join(f.path, name))
	if !errors.Is(err, fs.ErrNotExist) {
		err = errclass.Fault.Mark(err)
	}
	if err != nil {
		return nil, fmt.Errorf("failed to load key '%s': %w", name, err)
	}
	key, err := kitcrypto.ParseKey(data, contentType)
	if err != nil {
		return nil, errclass.Fault.Mark(fmt.Errorf("failed to parse key '%s': %w", name, err))
	}
	return key, nil
}

func readTextOrBinary(path string) ([]byte, error) {
	data, err := textfile.ReadRaw(path)
	if err != nil {
		return nil, err
	}
	if text, err := textfile.Decode(data); err == nil && !slices.Contains(rawSizes, len(data)) {
		return text, nil
	}
	return data, nil
}
