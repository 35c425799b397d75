package pluggable

import (
	"context"
	"log/slog"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/secretstores"
	componentsv1 "github.com/dapr/dapr/pkg/proto/components/v1"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// secretStore implements contrib.SecretStore.
type secretStore struct {
	*link
	features []contrib.Feature
}

// NewSecretStore returns the driver of a secret store.
func NewSecretStore(spec component.Spec, log *slog.Logger) contrib.SecretStore {
	return &secretStore{link: newLink(spec, log)}
}

// Init implements contrib.SecretStore.
func (s *secretStore) Init(ctx context.Context, m contrib.Metadata) error {
	c, err := s.connect(ctx, func(ctx context.Context, c *session) error {
		if err := c.need("SecretStore"); err != nil {
			return err
		}
		_, err := callIn(ctx, c, componentsv1.NewSecretStoreClient, componentsv1.SecretStoreClient.Init,
			&componentsv1.SecretStoreInitRequest{Metadata: &componentsv1.MetadataRequest{Properties: m.Properties}})
		return err
	})
	if err != nil {
		return err
	}
	features, err := featuresOf(ctx, c, componentsv1.NewSecretStoreClient, componentsv1.SecretStoreClient.Features)
	for _, f := range features {
		s.features = append(s.features, contrib.Feature(f))
	}
	return err
}

// Features implements contrib.SecretStore.
func (s *secretStore) Features() []contrib.Feature { return s.features }

// GetComponentMetadata implements contrib.SecretStore. Only the component knows its settings.
func (*secretStore) GetComponentMetadata() metadata.MetadataMap { return nil }

// GetSecret implements contrib.SecretStore.
func (s *secretStore) GetSecret(ctx context.Context, r contrib.GetSecretRequest) (contrib.GetSecretResponse, error) {
	got, err := call(ctx, s.link, componentsv1.NewSecretStoreClient, componentsv1.SecretStoreClient.Get,
		&componentsv1.GetSecretRequest{Key: r.Name, Metadata: r.Metadata})
	return contrib.GetSecretResponse{Data: got.GetData()}, err
}

// BulkGetSecret implements contrib.SecretStore.
func (s *secretStore) BulkGetSecret(ctx context.Context, r contrib.BulkGetSecretRequest) (contrib.BulkGetSecretResponse, error) {
	got, err := call(ctx, s.link, componentsv1.NewSecretStoreClient, componentsv1.SecretStoreClient.BulkGet,
		&componentsv1.BulkGetSecretRequest{Metadata: r.Metadata}, grpc.MaxCallRecvMsgSize(s.maxResponse()))
	all := contrib.BulkGetSecretResponse{Data: make(map[string]map[string]string, len(got.GetData()))}
	for name, secret := range got.GetData() {
		all.Data[name] = secret.GetSecrets()
	}
	return all, err
}
