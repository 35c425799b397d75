// Package localfile is the driver of secretstores.local.file.
//
// The driver of the component library garbles numbers and booleans, and refuses a byte order mark.
package localfile

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"sync"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/secretstores"
	kitmetadata "github.com/dapr/kit/metadata"

	"github.com/hyperdapr/dapr/pkg/resource/secretsfile"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

// coarsestTime is the resolution of modification times on the coarsest file system. Within it, a file can change
// again without a new time.
const coarsestTime = 2 * time.Second

type store struct {
	settings secretsfile.Settings
	log      *slog.Logger

	mu      sync.Mutex
	secrets map[string]map[string]string // replaced, never changed; nil until an optional file has been read
	read    os.FileInfo                  // the version of the file that need not be read again, or nil
	broken  bool
}

// New returns the driver. It reads the file in Init, and again when a request finds that it has changed.
func New(log *slog.Logger) secretstores.SecretStore { return &store{log: log} }

// Init implements secretstores.SecretStore.
func (s *store) Init(_ context.Context, m secretstores.Metadata) (err error) {
	if err := kitmetadata.DecodeMetadata(m.Properties, &s.settings); err != nil {
		return err
	}
	var file struct{ Optional bool }
	if err := kitmetadata.DecodeMetadata(m.Properties, &file); err != nil {
		return err
	}
	s.secrets, err = secretsfile.Read(s.settings)
	if file.Optional && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// current returns the secrets of the last version of the file that could be read.
func (s *store) current() map[string]map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	info, err := os.Stat(s.settings.SecretsFile)
	if err != nil || !info.Mode().IsRegular() { // some tools remove the file after the start, or write to a pipe
		return s.secrets
	}
	unchanged := s.read != nil && os.SameFile(s.read, info) && s.read.ModTime().Equal(info.ModTime()) && s.read.Size() == info.Size()
	if unchanged {
		return s.secrets
	}
	s.read = nil
	settled := time.Since(info.ModTime()).Abs() > coarsestTime
	secrets, err := secretsfile.Read(s.settings)
	if err == nil {
		s.secrets = secrets
		if settled {
			s.read = info
		}
	} else if !s.broken {
		s.log.Warn("the last secrets stay in use: " + err.Error())
	}
	s.broken = err != nil
	return s.secrets
}

// RefreshInterval returns how often the secrets of components are read again.
func (*store) RefreshInterval() time.Duration { return 5 * time.Second }

// GetSecret implements secretstores.SecretStore.
func (s *store) GetSecret(_ context.Context, req secretstores.GetSecretRequest) (secretstores.GetSecretResponse, error) {
	secrets := s.current()
	if secrets == nil {
		return secretstores.GetSecretResponse{}, errclass.Rejected.Mark(fmt.Errorf("secret %s not found: the file %s is missing or invalid", req.Name, s.settings.SecretsFile))
	}
	keys, found := secrets[req.Name]
	if !found {
		return secretstores.GetSecretResponse{}, errclass.MarkMissing(fmt.Errorf("secret %s not found", req.Name))
	}
	return secretstores.GetSecretResponse{Data: maps.Clone(keys)}, nil
}

// BulkGetSecret implements secretstores.SecretStore.
func (s *store) BulkGetSecret(context.Context, secretstores.BulkGetSecretRequest) (secretstores.BulkGetSecretResponse, error) {
	secrets := s.current()
	all := make(map[string]map[string]string, len(secrets))
	for name, keys := range secrets {
		all[name] = maps.Clone(keys)
	}
	return secretstores.BulkGetSecretResponse{Data: all}, nil
}

// Features implements secretstores.SecretStore.
func (s *store) Features() []secretstores.Feature {
	if s.settings.MultiValued {
		return []secretstores.Feature{secretstores.FeatureMultipleKeyValuesPerSecret}
	}
	return []secretstores.Feature{}
}

// GetComponentMetadata returns the settings for the catalog.
func (*store) GetComponentMetadata() metadata.MetadataMap {
	return metadata.MetadataMap{"secretsFile": {}, "nestedSeparator": {}, "multiValued": {}, "optional": {}}
}

// Close implements io.Closer.
func (*store) Close() error { return nil }
