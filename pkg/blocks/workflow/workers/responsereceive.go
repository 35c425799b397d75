package workers

import (
	"bytes"
	"context"
	"io"

	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
)

// receive returns the encoded request of a unary call, and its size. decode is the library's way, which is left for
// compressed requests. It shows no byte of a message that is over its limit, so nobody could tell which task has failed.
func receive(ctx context.Context, decode func(any) error) (io.Reader, int, error) {
	body, err := grpcapi.OpenMessage(ctx)
	if err != nil {
		return nil, 0, err
	}
	if body != nil {
		return body, body.Len(), nil
	}
	var whole emptypb.Empty // keeps all fields as unknown ones
	err = decode(&whole)
	data := whole.ProtoReflect().GetUnknown()
	return bytes.NewReader(data), len(data), err
}
