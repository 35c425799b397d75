package blobstorage

import (
	"context"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	v1 "github.com/dapr/components-contrib/state/azure/blobstorage/v1"
	v2 "github.com/dapr/components-contrib/state/azure/blobstorage/v2"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
	"github.com/hyperdapr/dapr/pkg/runtime/watchhttp"
)

var clientField = unexported.Declare[*container.Client]("containerClient",
	unexported.MadeBy(v1.NewAzureBlobStorageStore), unexported.MadeBy(v2.NewAzureBlobStorageStore))

// ScanKeys implements driver.KeyScanner. In version v1, every blob belongs to every app.
func (s *store) ScanKeys(ctx context.Context, r driver.ScanRequest) (page driver.ScanPage, _ error) {
	options := &container.ListBlobsFlatOptions{Prefix: &r.Prefix, MaxResults: new(int32(r.Limit))}
	dropped := ""
	if app, rest, ok := strings.Cut(r.Prefix, "||"); ok && s.dropsPrefix {
		dropped, options.Prefix = app+"||", &rest
	}
	if r.Token != "" {
		options.Marker = &r.Token
	}
	client := *clientField.Of(s.libraryStore)
	response, err := client.NewListBlobsFlatPager(options).NextPage(watchhttp.Context(ctx))
	if err != nil {
		return driver.ScanPage{}, err
	}
	if response.NextMarker != nil {
		page.Token = *response.NextMarker
	}
	if response.Segment == nil {
		return page, nil
	}
	for _, blob := range response.Segment.BlobItems {
		if ofV2 := strings.Contains(*blob.Name, "||"); !ofV2 || !s.dropsPrefix {
			page.Keys = append(page.Keys, driver.ScannedKey{Name: dropped + *blob.Name})
		}
	}
	return page, nil
}
