package configuration

import (
	"context"
	"time"

	contrib "github.com/dapr/components-contrib/configuration"
	"github.com/dapr/components-contrib/metadata"

	"github.com/hyperdapr/dapr/pkg/runtime/watchhttp"
)

// FromLibrary makes a Driver of a driver of the component library. Such a driver does not say when
// it has lost the connection that reports changes.
func FromLibrary(s contrib.Store) Driver { return &fromLibrary{s} }

type fromLibrary struct{ contrib.Store }

// GetComponentMetadata returns the names of the settings.
func (d *fromLibrary) GetComponentMetadata() metadata.MetadataMap {
	if s, ok := d.Store.(interface{ GetComponentMetadata() metadata.MetadataMap }); ok {
		return s.GetComponentMetadata()
	}
	return nil
}

// Get implements Driver.
func (d *fromLibrary) Get(ctx context.Context, req *contrib.GetRequest) (*contrib.GetResponse, error) {
	return d.Store.Get(watchhttp.Context(ctx), req)
}

// Watch implements Driver.
func (d *fromLibrary) Watch(ctx context.Context, req *contrib.SubscribeRequest, watching func(), changed func(Items)) error {
	id, err := d.Subscribe(watchhttp.Context(ctx), req, func(_ context.Context, e *contrib.UpdateEvent) error {
		changed(e.Items)
		return nil
	})
	if err != nil {
		return err
	}
	watching()
	<-ctx.Done()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	return d.Unsubscribe(ctx, &contrib.UnsubscribeRequest{ID: id})
}
