// Package gcpbucket is the binary store for Google Cloud Storage.
package gcpbucket

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"

	"cloud.google.com/go/storage"
	"github.com/dapr/components-contrib/metadata"
	kitmetadata "github.com/dapr/kit/metadata"
	"google.golang.org/api/googleapi"
	"google.golang.org/api/iterator"
	"google.golang.org/api/option"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/runtime/watchhttp"
)

const (
	defaultPartSize = 16 << 20
	// maxObject is the limit of the service.
	maxObject = 5 << 40
)

// settings are also the JSON of a service account's key.
type settings struct {
	Bucket   string `mapstructure:"bucket" json:"-"`
	PartSize string `mapstructure:"partSize" json:"-"`
	Endpoint string `mapstructure:"endpoint" json:"-"`

	Type         string `mapstructure:"type" json:"type"`
	ProjectID    string `mapstructure:"projectID" mapstructurealiases:"project_id" json:"project_id"`
	PrivateKeyID string `mapstructure:"privateKeyID" mapstructurealiases:"private_key_id" json:"private_key_id"`
	PrivateKey   string `mapstructure:"privateKey" mapstructurealiases:"private_key" json:"private_key"`
	ClientEmail  string `mapstructure:"clientEmail" mapstructurealiases:"client_email" json:"client_email"`
	ClientID     string `mapstructure:"clientID" mapstructurealiases:"client_id" json:"client_id"`
	AuthURI      string `mapstructure:"authURI" mapstructurealiases:"auth_uri" json:"auth_uri"`
	TokenURI     string `mapstructure:"tokenURI" mapstructurealiases:"token_uri" json:"token_uri"`
	ProviderCert string `mapstructure:"authProviderX509CertURL" mapstructurealiases:"auth_provider_x509_cert_url" json:"auth_provider_x509_cert_url"`
	ClientCert   string `mapstructure:"clientX509CertURL" mapstructurealiases:"client_x509_cert_url" json:"client_x509_cert_url"`
}

type store struct {
	client   *storage.Client
	bucket   *storage.BucketHandle
	partSize int64
}

// New returns a driver.
func New(*slog.Logger) binarystore.Driver { return new(store) }

// Init implements binarystore.Driver. Without privateKey, the client uses the Application Default Credentials.
func (s *store) Init(ctx context.Context, md metadata.Base) (err error) {
	var c settings
	if err := kitmetadata.DecodeMetadata(md.Properties, &c); err != nil {
		return err
	}
	if c.Bucket == "" {
		return errors.New("bucket is missing: name a bucket that exists")
	}
	if s.partSize, err = binarystore.ParseSize("partSize", c.PartSize, defaultPartSize); err != nil {
		return err
	}
	if s.partSize%googleapi.MinUploadChunkSize != 0 {
		return fmt.Errorf("partSize is %s: write a multiple of 256Ki", c.PartSize)
	}
	options := []option.ClientOption{storage.WithJSONReads()}
	if c.Endpoint != "" {
		options = append(options, option.WithEndpoint(c.Endpoint))
	}
	if c.PrivateKey != "" {
		c.Type = cmp.Or(c.Type, string(option.ServiceAccount))
		key, err := json.Marshal(c)
		if err != nil {
			return err
		}
		options = append(options, option.WithAuthCredentialsJSON(option.ServiceAccount, key))
	}
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	// The client keeps its context to renew tokens.
	if s.client, err = storage.NewClient(context.WithoutCancel(ctx), options...); err != nil {
		return err
	}
	s.bucket = s.client.Bucket(c.Bucket)
	return nil
}

// GetComponentMetadata lists the settings for the catalog.
func (*store) GetComponentMetadata() metadata.MetadataMap { return binarystore.SettingsOf[settings]() }

// MaxSize implements binarystore.Driver.
func (*store) MaxSize() int64 { return maxObject }

// Set implements binarystore.Driver.
func (s *store) Set(ctx context.Context, name string, content io.Reader, overwrite bool) error {
	object := s.bucket.Object(name)
	if !overwrite {
		object = object.If(storage.Conditions{DoesNotExist: true})
	}
	// Close would store what has been written so far. The end of the context abandons it.
	ctx, abandon := context.WithCancel(watchhttp.Context(ctx))
	defer abandon()
	w := object.NewWriter(ctx)
	w.ChunkSize, w.ContentType = int(s.partSize), "application/octet-stream"
	_, err := io.Copy(w, content)
	if err == nil {
		err = w.Close()
	}
	if hasStatus(err, http.StatusPreconditionFailed) && !overwrite {
		return binarystore.ErrExists
	}
	return err
}

// Stat implements binarystore.Driver.
func (s *store) Stat(ctx context.Context, name string) (binarystore.Info, error) {
	object, err := s.bucket.Object(name).Attrs(watchhttp.Context(ctx))
	if err != nil {
		return binarystore.Info{}, translate(err)
	}
	if object.ContentEncoding == "gzip" { // a download decompresses it
		return info(-1, object.Generation), nil
	}
	return info(object.Size, object.Generation), nil
}

// Get implements binarystore.Driver.
func (s *store) Get(ctx context.Context, name string, part binarystore.Part) (binarystore.File, error) {
	const toTheEnd = -1
	r, err := s.bucket.Object(name).NewRangeReader(watchhttp.Context(ctx), part.Offset, cmp.Or(part.Length, toTheEnd))
	if err != nil {
		return binarystore.File{}, translate(err)
	}
	return binarystore.File{ReadCloser: r, Info: info(r.Remain(), r.Attrs.Generation)}, nil
}

func info(size, generation int64) binarystore.Info {
	return binarystore.Info{Size: size, Version: strconv.FormatInt(generation, 10)}
}

// Delete implements binarystore.Driver.
func (s *store) Delete(ctx context.Context, name string) error {
	return translate(s.bucket.Object(name).Delete(watchhttp.Context(ctx)))
}

// List implements binarystore.Driver.
func (s *store) List(ctx context.Context, prefix, cursor string, limit int) (page binarystore.Page, err error) {
	query := &storage.Query{Prefix: prefix}
	if err := query.SetAttrSelection([]string{"Name", "Size"}); err != nil {
		return page, err
	}
	var objects []*storage.ObjectAttrs
	page.Next, err = iterator.NewPager(s.bucket.Objects(watchhttp.Context(ctx), query), limit, cursor).NextPage(&objects)
	for _, object := range objects {
		page.Files = append(page.Files, binarystore.Entry{Name: object.Name, Size: object.Size})
	}
	return page, err
}

func translate(err error) error {
	switch {
	case errors.Is(err, storage.ErrObjectNotExist):
		return binarystore.ErrNotFound
	case hasStatus(err, http.StatusRequestedRangeNotSatisfiable):
		return binarystore.ErrChanged
	}
	return err
}

func hasStatus(err error, status int) bool {
	refusal, ok := errors.AsType[*googleapi.Error](err)
	return ok && refusal.Code == status
}

// Close implements binarystore.Driver.
func (s *store) Close() error {
	if s.client == nil {
		return nil
	}
	return s.client.Close()
}
