package jetstream

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go"

	"github.com/hyperdapr/dapr/pkg/internal/pubsub/localbroker"
)

// watchLocalBroker ends the publications that wait for a response when the local broker says why it cannot store them.
// A NATS server does not respond to a message that it fails to write.
func (d *driver) watchLocalBroker() error {
	if d.conn.ConnectedServerName() != localbroker.ServerName {
		return nil
	}
	_, err := d.conn.Subscribe(localbroker.FailureSubject, func(m *nats.Msg) {
		for cancel := range d.publishing.Range {
			(*cancel.(*context.CancelCauseFunc))(errors.New(string(m.Data)))
		}
	})
	return err
}

// whileStoring is whileConnected for a publication.
func (d *driver) whileStoring(ctx context.Context) (context.Context, func()) {
	ctx, end := d.whileConnected(ctx)
	ctx, cancel := context.WithCancelCause(ctx)
	d.publishing.Store(&cancel, nil)
	return ctx, func() {
		d.publishing.Delete(&cancel)
		cancel(nil)
		end()
	}
}
