package retrieval

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
)

// Body describes the body of an operation.
type Body struct {
	Rules jsonbody.Rules
	// Items is the name of the list in a write whose items fail on their own, or "". Rules has no paths below it,
	// because ItemRules apply to each item. The operation must read the list with Sift.
	Items     string
	ItemRules jsonbody.Rules
	// Rejected gets the error of a request that cannot be decoded, with the names in its path. It may be nil.
	Rejected func(store, collection string, err error)
}

// The bodies that both blocks have.
var (
	// NoBody is for an operation on a whole store, index or collection. It must not be mistaken for one on some items.
	NoBody = Body{Rules: jsonbody.Rules{Foreign: []string{"ids", "filter", "query", "documents", "records"}}}
	// GetBody is for reading items by their IDs.
	GetBody = Body{Rules: jsonbody.Rules{Conditions: []string{"ids"}, Needed: []string{"ids"}, Foreign: []string{"filter", "query"}}}
	// ListBody is for listing items.
	ListBody = Body{Rules: jsonbody.Rules{Conditions: []string{"pageSize", "continuationToken"}, Closed: []string{""}, Foreign: []string{"filter", "query"}}}
)

// DeleteBody returns the body for deleting items. Without IDs, every unknown field is rejected.
func DeleteBody(r *Rejections) Body {
	return Body{Rules: jsonbody.Rules{Conditions: []string{"ids", "filter"}, Needed: []string{"ids"}, Guarded: true}, Rejected: r.of(OpDelete)}
}

// WriteBody returns the body for writing the items of a list.
func WriteBody(r *Rejections, items string, itemRules jsonbody.Rules) Body {
	return Body{Rules: jsonbody.Rules{Needed: []string{items}}, Items: items, ItemRules: itemRules, Rejected: r.of(OpWrite)}
}

// Handler serves a gRPC method over HTTP. The body of a POST is the request's JSON, and may be empty. The path's
// parameters {store_name}, {index} and {collection} replace the fields of these names, and the query's metadata is
// added to the field metadata.
func Handler[T any, Request interface {
	*T
	proto.Message
}, Response proto.Message](body Body, serve func(context.Context, Request) (Response, error)) httpapi.HandlerFunc {
	d := newDecoder(body, Request(new(T)))
	return func(w http.ResponseWriter, r *http.Request) error {
		in := Request(new(T))
		ctx, err := d.decode(r, in)
		if err != nil {
			if body.Rejected != nil {
				body.Rejected(httpapi.Param(r, "store_name"), httpapi.Param(r, "index")+httpapi.Param(r, "collection"), err)
			}
			return err
		}
		out, err := serve(ctx, in)
		if err != nil {
			return err
		}
		return httpapi.WriteMessage(w, protojson.MarshalOptions{EmitDefaultValues: true}, out)
	}
}

type decoder struct {
	form *jsonbody.Form
	// items is nil unless the request has a list whose items fail on their own.
	items protoreflect.FieldDescriptor
}

func newDecoder(body Body, sample proto.Message) *decoder {
	rules := body.Rules
	if body.Items != "" {
		rules = rules.With(body.Items, body.ItemRules)
	}
	return &decoder{jsonbody.New(rules, sample), sample.ProtoReflect().Descriptor().Fields().ByJSONName(body.Items)}
}

// decode sets in, and returns the context for the operation.
func (d *decoder) decode(r *http.Request, in proto.Message) (context.Context, error) {
	if err := d.form.CheckParams(r); err != nil {
		return nil, err
	}
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	ctx := r.Context()
	switch {
	case len(body) == 0:
	case r.Method == http.MethodPost:
		if err = d.unmarshal(r, body, in); err != nil && d.items != nil {
			ctx, err = d.unmarshalEach(r, body, in, err)
		}
	case json.Valid(body): // the method has no body, so this only finds fields that must not be ignored
		err = d.form.CheckBody(r, body)
	}
	if err != nil {
		return nil, jsonbody.Malformed(err)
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
	return ctx, nil
}

func (d *decoder) unmarshal(r *http.Request, body []byte, in proto.Message) error {
	if err := httpapi.Into(in)(body); err != nil {
		return fmt.Errorf("%.300s", err.Error())
	}
	return d.form.CheckBody(r, body)
}

// unmarshalEach decodes the items of a body one by one, after the whole has failed with whole. An item that fails is
// replaced by one with only its ID, and its error is in the returned context. The request still fails if no item is
// left, or if the mistake is elsewhere.
func (d *decoder) unmarshalEach(r *http.Request, body []byte, in proto.Message, whole error) (context.Context, error) {
	rest, items := jsonbody.CutList(body, d.items.JSONName(), maxSifted)
	if len(items) == 0 || d.unmarshal(r, rest, in) != nil {
		return nil, whole
	}
	list, failures := in.ProtoReflect().Mutable(d.items).List(), make(undecodable)
	for i, item := range items {
		alone := in.ProtoReflect().New()
		err := d.unmarshal(r, fmt.Appendf(nil, `{%q:[%s]}`, d.items.JSONName(), item.JSON), alone.Interface())
		if err == nil {
			list.Append(alone.Get(d.items).List().Get(0))
			continue
		}
		if field, ok := errors.AsType[*jsonbody.Error](err); ok {
			field.Field = strings.Replace(field.Field, "[0]", fmt.Sprintf("[%d]", i), 1)
		} else {
			err = fmt.Errorf("%s[%d] cannot be decoded: %s", d.items.JSONName(), i, position.ReplaceAllString(err.Error(), ""))
		}
		failures[i] = err
		placeholder := list.NewElement()
		placeholder.Message().Set(d.items.Message().Fields().ByName("id"), protoreflect.ValueOfString(item.ID))
		list.Append(placeholder)
	}
	if len(failures) == len(items) {
		return nil, whole
	}
	return context.WithValue(r.Context(), undecodableKey{}, failures), nil
}

// position matches how an error of protojson begins. It counts from the start of the item, which would mislead.
var position = regexp.MustCompile(`^proto:.*?\(line \d+:\d+\): `)
