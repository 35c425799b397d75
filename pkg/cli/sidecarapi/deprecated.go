package sidecarapi

import (
	"context"
	"io"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// Invoke finds the sidecar of the call, and calls the app.
//
// Deprecated: Use [Client.Invoke].
func Invoke(ctx context.Context, l layout.Layout, call Call) (io.ReadCloser, error) {
	c, err := call.client(l)
	if err != nil {
		return nil, err
	}
	return c.Invoke(ctx, call)
}

// Publish finds the sidecar of the call, and publishes the call's data.
//
// Deprecated: Use [Client.Publish].
func Publish(ctx context.Context, l layout.Layout, call Call, e Event) error {
	c, err := call.client(l)
	if err != nil {
		return err
	}
	return c.Publish(ctx, e, call.Data)
}

// Subscribe finds the sidecar of the call, and returns the events of a topic.
//
// Deprecated: Use [Client.Subscribe].
func Subscribe(ctx context.Context, l layout.Layout, call Call, pubsub, topic string) (lines io.ReadCloser, err error) {
	c, err := call.client(l)
	if err != nil {
		return nil, err
	}
	return c.Subscribe(ctx, pubsub, topic)
}

func (call Call) client(l layout.Layout) (c Client, err error) {
	found := []instances.Instance{{AppID: call.AppID, SocketDir: call.SocketDir}}
	if call.Address == "" && call.SocketDir == "" {
		if found, err = instances.List(l.Instances()); err == nil {
			found, err = call.Namespace.Choose(found, call.AppID)
		}
		if err != nil {
			return c, err
		}
	}
	if c = Of(found[0]); call.Address != "" {
		c = At(call.Address)
	}
	c.Token = call.Token
	return c, nil
}
