package storeapi

import (
	"context"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/hyperdapr/dapr/pkg/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// Handler serves a gRPC method over HTTP. The body of a POST is the request's JSON, and may be empty. The path's
// parameters {store_name}, {index} and {collection} replace the fields of these names, and the query's metadata is
// added to the field metadata.
func Handler[T any, Request interface {
	*T
	proto.Message
}, Response proto.Message](serve func(context.Context, Request) (Response, error)) httpapi.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		in := Request(new(T))
		if err := decode(r, in); err != nil {
			return err
		}
		out, err := serve(r.Context(), in)
		if err != nil {
			return err
		}
		return httpapi.WriteMessage(w, protojson.MarshalOptions{EmitDefaultValues: true}, out)
	}
}

func decode(r *http.Request, in proto.Message) error {
	if r.Method == http.MethodPost {
		body, err := httpapi.ReadBody(r)
		if err != nil {
			return err
		}
		if len(body) > 0 {
			if err := httpapi.Into(in)(body); err != nil {
				return apierror.New("ERR_MALFORMED_REQUEST", http.StatusBadRequest, codes.InvalidArgument, "failed deserializing HTTP body: %.300s", err.Error())
			}
		}
	}
	m := in.ProtoReflect()
	fields := m.Descriptor().Fields()
	for _, name := range []string{"store_name", "index", "collection"} {
		if field := fields.ByTextName(name); field != nil {
			m.Set(field, protoreflect.ValueOfString(httpapi.Param(r, name)))
		}
	}
	for key, value := range httpapi.Metadata(r) {
		m.Mutable(fields.ByName("metadata")).Map().Set(protoreflect.ValueOfString(key).MapKey(), protoreflect.ValueOfString(value))
	}
	return nil
}
