package conversation

import (
	"cmp"
	"maps"
	"net/http"
	"strconv"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	_ "google.golang.org/protobuf/types/known/wrapperspb" // the types of the values in "parameters"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// group is the name of the operations in the Configuration's spec.api.
const group = "conversation"

// Routes returns the HTTP operations.
func (b *Block) Routes() []httpapi.Route {
	return []httpapi.Route{
		{
			Methods: []string{http.MethodPost}, Path: "/v1.0-alpha1/conversation/{name}/converse", Group: group, Version: "v1alpha1",
			Name: "ConverseAlpha1", Handler: b.converseAlpha1,
		},
		{
			Methods: []string{http.MethodPost}, Path: "/v1.0-alpha2/conversation/{name}/converse", Group: group, Version: "v1alpha2",
			Name: "ConverseAlpha2", Handler: b.converseAlpha2,
		},
	}
}

// flags are the fields that hide personal data. The two versions of the API spell them differently,
// and examples of Dapr mix them up. A wrong spelling must not send personal data to a model, so
// both versions take both: encoding/json ignores upper and lower case.
type flags struct {
	ScrubPII *bool `json:"scrubPII"`
	Inputs   []struct {
		ScrubPII *bool `json:"scrubPII"`
	} `json:"inputs"`
}

// input returns the flag of an input, or nil.
func (f flags) input(i int) *bool {
	if i >= len(f.Inputs) {
		return nil
	}
	return f.Inputs[i].ScrubPII
}

var (
	alpha1Form = jsonbody.New(jsonbody.Rules{}, flags{}, new(runtimev1.ConversationRequest))
	alpha2Form = jsonbody.New(jsonbody.Rules{}, flags{}, new(runtimev1.ConversationRequestAlpha2), new(proto119.ConversationRequestAlpha2))
)

func (b *Block) converseAlpha1(w http.ResponseWriter, r *http.Request) error {
	in := new(runtimev1.ConversationRequest)
	var f flags
	if err := httpapi.DecodeJSON(r, alpha1Form.Of(&f), httpapi.Into(in)); err != nil {
		return err
	}
	in.Name, in.Metadata, in.ScrubPII = httpapi.Param(r, "name"), metadata(r, in.GetMetadata()), cmp.Or(f.ScrubPII, in.ScrubPII)
	for i, input := range in.GetInputs() {
		input.ScrubPII = cmp.Or(f.input(i), input.ScrubPII)
	}
	out, err := b.ConverseText(r.Context(), in)
	return respond(w, out, err)
}

func (b *Block) converseAlpha2(w http.ResponseWriter, r *http.Request) error {
	in, more := new(runtimev1.ConversationRequestAlpha2), new(proto119.ConversationRequestAlpha2)
	var f flags
	if err := httpapi.DecodeJSON(r, alpha2Form.Of(&f), httpapi.Into(in), httpapi.Into(more)); err != nil {
		return err
	}
	if err := proto119.Write(in, more); err != nil {
		return err
	}
	in.Name, in.Metadata, in.ScrubPii = httpapi.Param(r, "name"), metadata(r, in.GetMetadata()), cmp.Or(f.ScrubPII, in.ScrubPii)
	for i, input := range in.GetInputs() {
		input.ScrubPii = cmp.Or(f.input(i), input.ScrubPii)
	}
	out, err := b.Converse(r.Context(), in)
	return respond(w, out, err)
}

// metadata adds the query's metadata to that of the body.
func metadata(r *http.Request, body map[string]string) map[string]string {
	query := httpapi.Metadata(r)
	if body == nil {
		return query
	}
	maps.Copy(body, query)
	return body
}

func respond(w http.ResponseWriter, out proto.Message, err error) error {
	if err != nil {
		for _, detail := range apierror.From(err).Details {
			if info, ok := detail.(*errdetails.RetryInfo); ok {
				w.Header().Set("Retry-After", strconv.FormatInt(info.GetRetryDelay().GetSeconds(), 10))
			}
		}
		return err
	}
	return httpapi.WriteMessage(w, protojson.MarshalOptions{}, out)
}
