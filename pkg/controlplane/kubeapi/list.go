package kubeapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/client-go/rest"
)

// List is a page of objects.
type List[T any] struct {
	metav1.TypeMeta
	metav1.ListMeta
	Items []T
}

// DeepCopyObject implements runtime.Object. Informers only copy items, so the copy
// shares them.
func (l *List[T]) DeepCopyObject() runtime.Object {
	c := *l
	return &c
}

// List reads the objects of a namespace, or one page of them if options.Limit is
// set. It decodes the response while it arrives, to save memory.
func (o Objects[T]) List(ctx context.Context, namespace string, options metav1.ListOptions) (*List[T], error) {
	text, err := o.listRequest(namespace, options).Stream(ctx)
	if err != nil {
		return nil, err
	}
	defer text.Close()
	l := &List[T]{}
	if err := l.decode(json.NewDecoder(text)); err != nil {
		return nil, fmt.Errorf("read the list of %s: %w", o.plural, err)
	}
	return l, nil
}

// listRequest returns a request that lists or watches objects.
func (o Objects[T]) listRequest(namespace string, options metav1.ListOptions) *rest.Request {
	if o.selector != "" {
		options.LabelSelector = o.selector
	}
	return o.to(o.client.rest.Get(), namespace, "").SpecificallyVersionedParams(&options, metav1.ParameterCodec, schema.GroupVersion{Version: "v1"})
}

var errNoList = errors.New("the response is not a list")

func (l *List[T]) decode(d *json.Decoder) error {
	if err := delim(d, '{'); err != nil {
		return err
	}
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return err
		}
		switch key {
		case "items":
			err = l.decodeItems(d)
		case "metadata":
			err = d.Decode(&l.ListMeta)
		default:
			err = d.Decode(new(json.RawMessage))
		}
		if err != nil {
			return err
		}
	}
	return delim(d, '}')
}

func (l *List[T]) decodeItems(d *json.Decoder) error {
	token, err := d.Token()
	switch {
	case err != nil:
		return err
	case token == nil: // some servers write null for an empty list
		return nil
	case token != json.Delim('['):
		return errNoList
	}
	for d.More() {
		var item T
		if err := decodeObject(d, &item); err != nil {
			return err
		}
		l.Items = append(l.Items, item)
	}
	return delim(d, ']')
}

// decodeObject reads an object. Its kind can be missing, as in the lists of some API
// servers: the caller knows what it has asked for.
func decodeObject(d *json.Decoder, object any) error {
	u, ok := object.(*unstructured.Unstructured)
	if !ok {
		return d.Decode(object)
	}
	var text json.RawMessage
	if err := d.Decode(&text); err != nil {
		return err
	}
	return utiljson.Unmarshal(text, &u.Object) // u itself refuses objects without a kind
}

func delim(d *json.Decoder, want rune) error {
	token, err := d.Token()
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	if err == nil && token != json.Delim(want) {
		err = errNoList
	}
	return err
}
