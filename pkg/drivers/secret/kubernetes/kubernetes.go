// Package kubernetes reads Secrets from Kubernetes. It does not use the driver of
// components-contrib, because that one links the whole Kubernetes client, which is
// larger than all other drivers together.
package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	contribmetadata "github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/secretstores"

	"github.com/hyperdapr/dapr/pkg/drivers/client/serviceaccount"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
)

const (
	// maxResponse limits the size of a response of the API server. A Secret has at most
	// 1 MiB, but a namespace can have many Secrets.
	maxResponse = 64 << 20
	timeout     = 30 * time.Second
)

// Store reads Secrets with the rights of the pod's service account. It reads from the
// pod's namespace, unless the metadata of a request names another one.
type Store struct {
	account   serviceaccount.Account
	client    *serviceaccount.Client
	namespace string
}

var _ secretstores.SecretStore = (*Store)(nil)

// New returns a store. Call Init before other methods.
func New(*slog.Logger) secretstores.SecretStore { return &Store{account: serviceaccount.OfPod()} }

// Init implements secretstores.SecretStore.
func (s *Store) Init(ctx context.Context, md secretstores.Metadata) (err error) {
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	if s.client, err = s.account.Open(); err != nil {
		return err
	}
	namespace, _ := md.GetProperty("defaultNamespace")
	s.namespace = cmp.Or(namespace, s.client.Namespace)
	return nil
}

// secret is the part of a Kubernetes Secret that Store needs.
type secret struct {
	Metadata struct {
		Name string `json:"name"`
	} `json:"metadata"`
	Data map[string][]byte `json:"data"`
}

func (s secret) values() map[string]string {
	values := make(map[string]string, len(s.Data))
	for k, v := range s.Data {
		values[k] = string(v)
	}
	return values
}

// GetSecret implements secretstores.SecretStore.
func (s *Store) GetSecret(ctx context.Context, req secretstores.GetSecretRequest) (secretstores.GetSecretResponse, error) {
	var found secret
	if err := serviceaccount.CheckName("secret", req.Name); err != nil {
		return secretstores.GetSecretResponse{}, err
	}
	if err := s.get(ctx, req.Metadata, "secrets/"+req.Name, "get", &found); err != nil {
		return secretstores.GetSecretResponse{}, err
	}
	return secretstores.GetSecretResponse{Data: found.values()}, nil
}

// BulkGetSecret implements secretstores.SecretStore.
func (s *Store) BulkGetSecret(ctx context.Context, req secretstores.BulkGetSecretRequest) (secretstores.BulkGetSecretResponse, error) {
	var list struct {
		Items []secret `json:"items"`
	}
	if err := s.get(ctx, req.Metadata, "secrets", "list", &list); err != nil {
		return secretstores.BulkGetSecretResponse{}, err
	}
	res := secretstores.BulkGetSecretResponse{Data: make(map[string]map[string]string, len(list.Items))}
	for _, item := range list.Items {
		res.Data[item.Metadata.Name] = item.values()
	}
	return res, nil
}

// get reads one or all Secrets of a namespace into v.
func (s *Store) get(ctx context.Context, md map[string]string, path, verb string, v any) error {
	if s.client == nil {
		return errors.New("the secret store is not open")
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	response, err := s.client.Get(ctx, cmp.Or(md["namespace"], s.namespace), path, nil, verb, "secrets")
	if err != nil {
		return err
	}
	defer response.Close()
	body, err := io.ReadAll(io.LimitReader(response, maxResponse))
	if err != nil {
		return fmt.Errorf("read the API server's response: %w", err)
	}
	return json.Unmarshal(body, v)
}

// Features implements secretstores.SecretStore.
func (*Store) Features() []secretstores.Feature { return nil }

// GetComponentMetadata implements secretstores.SecretStore.
func (*Store) GetComponentMetadata() contribmetadata.MetadataMap {
	return contribmetadata.MetadataMap{"defaultNamespace": contribmetadata.MetadataField{Type: "string"}}
}

// Close implements secretstores.SecretStore.
func (s *Store) Close() error {
	if s.client != nil {
		s.client.Close()
	}
	return nil
}
