// Package blobstorage is the binary store for Azure Blob Storage.
package blobstorage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	library "github.com/dapr/components-contrib/common/component/azure/blobstorage"
	"github.com/dapr/components-contrib/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/runtime/watchhttp"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const (
	blockSize = 4 << 20
	// parallelBlocks is how many blocks of one file are sent at a time. Each is in memory.
	parallelBlocks = 4
)

// settings are those that the component library reads, apart from the ones for Microsoft Entra ID.
type settings struct {
	ConnectionString        string `mapstructure:"connectionString"`
	AccountName             string `mapstructure:"accountName"`
	AccountKey              string `mapstructure:"accountKey"`
	ContainerName           string `mapstructure:"containerName"`
	Endpoint                string `mapstructure:"endpoint"`
	PublicAccessLevel       string `mapstructure:"publicAccessLevel"`
	RetryCount              int32  `mapstructure:"retryCount"`
	DisableEntityManagement bool   `mapstructure:"disableEntityManagement"`
}

type store struct {
	log       *slog.Logger
	container *container.Client
}

// New returns a driver.
func New(log *slog.Logger) binarystore.Driver { return &store{log: log} }

// Init implements binarystore.Driver. It creates the container, unless disableEntityManagement is set.
func (s *store) Init(ctx context.Context, md metadata.Base) (err error) {
	s.container, _, err = library.CreateContainerStorageClient(ctx, telemetry.ForDriver(s.log), md.Properties)
	return err
}

// GetComponentMetadata lists the settings for the catalog.
func (*store) GetComponentMetadata() metadata.MetadataMap { return binarystore.SettingsOf[settings]() }

// MaxSize implements binarystore.Driver.
func (*store) MaxSize() int64 { return blockSize * blockblob.MaxBlocks }

// blob refuses the names that the service would take for others.
func (s *store) blob(name string) (*blockblob.Client, error) {
	if strings.Contains(name+"/", "./") {
		return nil, fmt.Errorf("%w %q: in Azure Blob Storage, no segment may end with a dot", binarystore.ErrName, name)
	}
	return s.container.NewBlockBlobClient(name), nil
}

// Set implements binarystore.Driver.
func (s *store) Set(ctx context.Context, name string, content io.Reader, overwrite bool) error {
	client, err := s.blob(name)
	if err != nil {
		return err
	}
	o := &blockblob.UploadStreamOptions{BlockSize: blockSize, Concurrency: parallelBlocks}
	if !overwrite {
		o.AccessConditions = &blob.AccessConditions{ModifiedAccessConditions: &blob.ModifiedAccessConditions{IfNoneMatch: new(azcore.ETagAny)}}
	}
	_, err = client.UploadStream(watchhttp.Context(ctx), content, o)
	if bloberror.HasCode(err, bloberror.BlobAlreadyExists, bloberror.ConditionNotMet) {
		return binarystore.ErrExists
	}
	return err
}

// Stat implements binarystore.Driver.
func (s *store) Stat(ctx context.Context, name string) (binarystore.Info, error) {
	client, err := s.blob(name)
	if err != nil {
		return binarystore.Info{}, err
	}
	out, err := client.GetProperties(watchhttp.Context(ctx), nil)
	return info(out.ContentLength, out.ETag), translate(err)
}

// Get implements binarystore.Driver.
func (s *store) Get(ctx context.Context, name string, part binarystore.Part) (binarystore.File, error) {
	client, err := s.blob(name)
	if err != nil {
		return binarystore.File{}, err
	}
	out, err := client.DownloadStream(watchhttp.Context(ctx), &blob.DownloadStreamOptions{Range: blob.HTTPRange{Offset: part.Offset, Count: part.Length}})
	if err != nil {
		return binarystore.File{}, translate(err)
	}
	return binarystore.File{ReadCloser: out.Body, Info: info(out.ContentLength, out.ETag)}, nil
}

func info(size *int64, etag *azcore.ETag) binarystore.Info {
	return binarystore.Info{Size: *cmp.Or(size, new(int64(-1))), Version: string(value(etag))}
}

// Delete implements binarystore.Driver.
func (s *store) Delete(ctx context.Context, name string) error {
	client, err := s.blob(name)
	if err != nil {
		return err
	}
	_, err = client.Delete(watchhttp.Context(ctx), nil)
	return translate(err)
}

// List implements binarystore.Driver.
func (s *store) List(ctx context.Context, prefix, cursor string, limit int) (binarystore.Page, error) {
	o := &container.ListBlobsFlatOptions{Prefix: &prefix, MaxResults: new(int32(limit)), Include: container.ListBlobsInclude{Metadata: true}}
	if cursor != "" {
		o.Marker = &cursor
	}
	out, err := s.container.NewListBlobsFlatPager(o).NextPage(watchhttp.Context(ctx))
	if err != nil {
		return binarystore.Page{}, err
	}
	page := binarystore.Page{Next: value(out.NextMarker)}
	for _, item := range value(out.Segment).BlobItems {
		if value(item.Metadata["hdi_isfolder"]) != "true" { // a hierarchical namespace lists its directories too
			page.Files = append(page.Files, binarystore.Entry{Name: value(item.Name), Size: value(value(item.Properties).ContentLength)})
		}
	}
	return page, nil
}

// value returns the value of an optional field.
func value[T any](field *T) (v T) {
	if field != nil {
		v = *field
	}
	return v
}

func translate(err error) error {
	if bloberror.HasCode(err, bloberror.BlobNotFound) {
		return binarystore.ErrNotFound
	}
	if refusal, ok := errors.AsType[*azcore.ResponseError](err); ok && refusal.StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return binarystore.ErrChanged
	}
	return err
}

// Close implements binarystore.Driver.
func (*store) Close() error { return nil }
