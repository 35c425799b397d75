package wire

import (
	"net/http"
	"net/textproto"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// This file is the baseline of the benchmark: the same work with the generated types. Only a sidecar
// that is built with the tag generatedproto uses it. Such a sidecar drops trailers.

func marshal(skip int, m proto.Message) *[]byte {
	b := NewBuffer(skip, proto.Size(m))
	*b, _ = proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(*b, m) // the benchmark sends valid UTF-8
	return b
}

func generatedRequest(r *app.Request) proto.Message {
	return &internalsv1.InternalInvokeRequest{
		Ver: internalsv1.APIVersion_V1, Metadata: toMetadata(r.Header),
		Message: &commonv1.InvokeRequest{
			Method: r.Path, ContentType: r.Header.Get(contentType), Data: &anypb.Any{TypeUrl: r.DataType, Value: r.Data},
			HttpExtension: &commonv1.HTTPExtension{Verb: commonv1.HTTPExtension_Verb(verbNumber(r.Verb)), Querystring: r.Query},
		},
	}
}

func generatedResponse(r *app.Response, data []byte) proto.Message {
	return &internalsv1.InternalInvokeResponse{
		Status: &internalsv1.Status{Code: int32(r.Status), Message: r.Message, Details: r.Details}, Headers: toMetadata(r.Header),
		Message: &commonv1.InvokeResponse{ContentType: r.Header.Get(contentType), Data: &anypb.Any{TypeUrl: r.DataType, Value: data}},
	}
}

func unmarshalRequest(s string) (*app.Request, error) {
	var outer internalsv1.InternalInvokeRequest
	err := proto.Unmarshal([]byte(s), &outer)
	m := outer.GetMessage()
	r := &app.Request{
		Path: m.GetMethod(), Query: m.GetHttpExtension().GetQuerystring(), DataType: m.GetData().GetTypeUrl(), Data: m.GetData().GetValue(),
		Header: toHeader(make(http.Header, 14), outer.GetMetadata(), m.GetContentType()),
	}
	if verb := m.GetHttpExtension().GetVerb(); verb != commonv1.HTTPExtension_NONE {
		r.Verb = commonv1.HTTPExtension_Verb_name[int32(verb)]
	}
	return r, err
}

func unmarshalResponse(s string) (*app.Response, error) {
	var outer internalsv1.InternalInvokeResponse
	err := proto.Unmarshal([]byte(s), &outer)
	m, status := outer.GetMessage(), outer.GetStatus()
	return &app.Response{
		Status: int(status.GetCode()), Message: status.GetMessage(), Details: status.GetDetails(), DataType: m.GetData().GetTypeUrl(), Data: m.GetData().GetValue(),
		Header: toHeader(make(http.Header, 8), outer.GetHeaders(), m.GetContentType()),
	}, err
}

func toMetadata(h http.Header) map[string]*internalsv1.ListStringValue {
	m := make(map[string]*internalsv1.ListStringValue, len(h))
	lists := make([]internalsv1.ListStringValue, len(h)) // one allocation for all
	for name, values := range h {
		lists[0].Values = values
		m[name], lists = &lists[0], lists[1:]
	}
	return m
}

func toHeader(h http.Header, m map[string]*internalsv1.ListStringValue, typ string) http.Header {
	for name, list := range m {
		h[textproto.CanonicalMIMEHeaderKey(name)] = list.GetValues()
	}
	if typ != "" {
		h[contentType] = []string{typ}
	}
	app.RemoveHopByHop(h)
	return h
}
