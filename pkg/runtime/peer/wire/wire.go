// Package wire encodes and parses the messages of dapr.proto.internals.v1, which sidecars send each
// other over gRPC and over direct connections.
//
// It does so without the generated types, which saves more than a tenth of the CPU time of a call.
// test/bench/README.md has the benchmark. The tests compare the results with those of the generated types.
package wire

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// ChunkSize is the size limit of the part of a streamed body that is sent at once, in bytes.
const ChunkSize = 32 << 10

// HeaderRoom is how much larger than its body a message may be, in bytes.
const HeaderRoom = 1 << 20

// NewBuffer returns a buffer of mem.DefaultBufferPool. It starts with skip bytes that the caller must
// set, and has room for n more. The functions of this package that return a *[]byte return such a buffer.
func NewBuffer(skip, n int) *[]byte {
	b := mem.DefaultBufferPool().Get(skip + n)
	*b = (*b)[:skip]
	return b
}

// Request returns an InternalInvokeRequest with r.Data, after skip bytes. readsTrailer adds the field
// that ReadsTrailer looks for.
func Request(skip int, r *app.Request, readsTrailer bool) *[]byte {
	if useGenerated {
		return marshal(skip, generatedRequest(r))
	}
	b := NewBuffer(skip, sizeRequest(r, r.Data)+sizeVarint(requestReadsTrailer, 1))
	*b = appendRequest(*b, r, r.Data)
	if readsTrailer {
		*b = appendVarint(*b, requestReadsTrailer, 1)
	}
	return b
}

// Response returns an InternalInvokeResponse with data as its body, after skip bytes.
func Response(skip int, r *app.Response, data []byte) *[]byte {
	if useGenerated {
		return marshal(skip, generatedResponse(r, data))
	}
	b := NewBuffer(skip, sizeResponse(r, data))
	*b = appendResponse(*b, r, data)
	return b
}

// ParseRequest parses an InternalInvokeRequest. An error is a gRPC status with the code InvalidArgument.
func ParseRequest(message string) (*app.Request, error) {
	parse := parseRequest
	if useGenerated {
		parse = unmarshalRequest
	}
	r, err := parse(message)
	if err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "request of the other sidecar: %v", err)
	}
	return r, nil
}

// ParseResponse parses an InternalInvokeResponse. An error is a BadResponse.
func ParseResponse(message string) (*app.Response, error) {
	parse := parseResponse
	if useGenerated {
		parse = unmarshalResponse
	}
	r, err := parse(message)
	if err != nil {
		return nil, BadResponse(err)
	}
	return r, nil
}

// BadResponse returns the gRPC status of a call whose response is malformed. Its code is Internal.
func BadResponse(err error) error {
	return status.Errorf(codes.Internal, "response of the other sidecar: %v", err)
}

// AsStatus gives an error without a gRPC status the code Internal.
func AsStatus(err error) error {
	if err == nil {
		return nil
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	return status.Error(codes.Internal, err.Error())
}
