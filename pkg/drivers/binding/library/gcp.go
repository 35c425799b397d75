package library

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/bindings/gcp/bucket"
	"github.com/dapr/components-contrib/bindings/gcp/pubsub"
	"github.com/dapr/kit/logger"
	"golang.org/x/sync/errgroup"
)

// parallelDownloads is the number of objects that one bulkGet reads at the same time.
const parallelDownloads = 32

// NewGCPPubSub returns the driver of bindings.gcp.pubsub. The library's driver stops receiving for good after an error,
// such as that of a missing subscription.
func NewGCPPubSub(l logger.Logger) bindings.InputOutputBinding { return watch(l, pubsub.NewGCPPubSub) }

// NewGCPBucket returns the driver of bindings.gcp.bucket. If a bucket cannot be listed, the
// library's list panics, and its bulkGet fills the memory in an endless loop.
func NewGCPBucket(l logger.Logger) bindings.OutputBinding {
	return output{bucket.NewGCPStorage(l), func(ctx context.Context, driver bindings.OutputBinding, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
		switch req.Operation {
		case bindings.ListOperation:
			return listObjects(ctx, driver, req.Data)
		case "bulkGet":
			return getObjects(ctx, driver, req.Metadata["encodeBase64"])
		default:
			return driver.Invoke(ctx, req)
		}
	}}
}

func listObjects(ctx context.Context, driver bindings.OutputBinding, query []byte) (_ *bindings.InvokeResponse, err error) {
	defer func() {
		if recover() != nil { // the driver has dropped the cause
			err = errors.Join(errors.New("cannot list the bucket: check that it exists, and that the account has the permission storage.objects.list"), ctx.Err())
		}
	}()
	if len(query) == 0 { // as over HTTP
		query = []byte("null")
	}
	return driver.Invoke(ctx, &bindings.InvokeRequest{Operation: bindings.ListOperation, Data: query})
}

func getObjects(ctx context.Context, driver bindings.OutputBinding, encodeBase64 string) (*bindings.InvokeResponse, error) {
	listed, err := listObjects(ctx, driver, []byte(`{"maxResults": 2147483647}`))
	if err != nil {
		return nil, err
	}
	var attributes []json.RawMessage
	if err := json.Unmarshal(listed.Data, &attributes); err != nil {
		return nil, err
	}
	objects := make([]struct {
		Name  string          `json:"name"`
		Data  []byte          `json:"data"`
		Attrs json.RawMessage `json:"attrs"`
	}, len(attributes))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelDownloads)
	for i, attrs := range attributes {
		group.Go(func() error {
			var named struct{ Name string }
			if err := json.Unmarshal(attrs, &named); err != nil {
				return err
			}
			got, err := driver.Invoke(ctx, &bindings.InvokeRequest{
				Operation: bindings.GetOperation, Metadata: map[string]string{"key": named.Name, "encodeBase64": encodeBase64},
			})
			if err != nil {
				return fmt.Errorf("read object %q: %w", named.Name, err)
			}
			objects[i].Name, objects[i].Data, objects[i].Attrs = named.Name, got.Data, attrs
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	data, err := json.Marshal(objects)
	return &bindings.InvokeResponse{Data: data}, err
}
