// Package localfile is the driver of secretstores.local.file.
//
// The driver of the component library garbles numbers and booleans, and refuses a byte order mark.
package localfile

import (
	"context"
	"fmt"
	"log/slog"
	"maps"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/secretstores"
	kitmetadata "github.com/dapr/kit/metadata"

	"github.com/hyperdapr/dapr/pkg/secretsfile"
)

type store struct {
	settings secretsfile.Settings
	secrets  map[string]map[string]string
}

// New returns the driver. It reads the file once, in Init.
func New(*slog.Logger) secretstores.SecretStore { return new(store) }

// Init implements secretstores.SecretStore.
func (s *store) Init(_ context.Context, m secretstores.Metadata) (err error) {
	if err := kitmetadata.DecodeMetadata(m.Properties, &s.settings); err != nil {
		return err
	}
	s.secrets, err = secretsfile.Read(s.settings)
	return err
}

// GetSecret implements secretstores.SecretStore.
func (s *store) GetSecret(_ context.Context, req secretstores.GetSecretRequest) (secretstores.GetSecretResponse, error) {
	keys, found := s.secrets[req.Name]
	if !found {
		return secretstores.GetSecretResponse{}, fmt.Errorf("secret %s not found", req.Name)
	}
	return secretstores.GetSecretResponse{Data: maps.Clone(keys)}, nil
}

// BulkGetSecret implements secretstores.SecretStore.
func (s *store) BulkGetSecret(context.Context, secretstores.BulkGetSecretRequest) (secretstores.BulkGetSecretResponse, error) {
	all := make(map[string]map[string]string, len(s.secrets))
	for name, keys := range s.secrets {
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
	return metadata.MetadataMap{"secretsFile": {}, "nestedSeparator": {}, "multiValued": {}}
}

// Close implements io.Closer.
func (*store) Close() error { return nil }
