// Package kubeapi is a small client of the Kubernetes API. It reads and writes the
// objects of single kinds as JSON. The typed clients of client-go would link every
// Kubernetes kind into every service, which costs megabytes of memory.
package kubeapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

// Config returns how to reach the cluster: the file kubeconfig if it is given, else
// the service account of this pod. Outside of a pod the file fallback is used,
// unless it is empty.
func Config(kubeconfig, fallback string) (*rest.Config, error) {
	if kubeconfig == "" {
		config, err := rest.InClusterConfig()
		switch {
		case err == nil:
			return config, nil
		case fallback == "" || !errors.Is(err, rest.ErrNotInCluster):
			return nil, fmt.Errorf("set --kubeconfig: this process does not run in a pod: %w", err)
		}
		kubeconfig = fallback
	}
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("--kubeconfig %q cannot be used: %w", kubeconfig, err)
	}
	return config, nil
}

// Client is connected to one API server. Use the package
// k8s.io/apimachinery/pkg/api/errors to examine its errors.
type Client struct{ rest rest.Interface }

// New returns a client for the cluster. It does not change the configuration.
func New(config *rest.Config) (*Client, error) {
	scheme := runtime.NewScheme() // only needed to decode errors
	metav1.AddToGroupVersion(scheme, schema.GroupVersion{Version: "v1"})
	config = rest.CopyConfig(config)
	if config.Dial == nil {
		config.Dial = deadpeer.Dial
	}
	config.QPS = -1 // no limit: the API server itself shares its time fairly
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	config.GroupVersion = &schema.GroupVersion{}
	client, err := rest.UnversionedRESTClientFor(config)
	if err != nil {
		return nil, fmt.Errorf("client for the cluster: %w", err)
	}
	return &Client{client}, nil
}

// Get reads a path of the API, such as /version.
func (c *Client) Get(ctx context.Context, path string) ([]byte, error) {
	return body(c.rest.Get().AbsPath(path).Do(ctx))
}

// body returns the body of the response. Result.Raw alone would hide the error that
// the API server sends.
func body(r rest.Result) ([]byte, error) {
	if err := r.Error(); err != nil {
		return nil, err
	}
	return r.Raw()
}

// Objects reads and writes the objects of one kind. T needs only the fields that
// the caller uses. An empty namespace means all namespaces.
type Objects[T any] struct {
	client   *Client
	group    string // path of the API group and version
	plural   string
	selector string
}

// Of returns the objects of a kind. plural is the kind's name in URLs, such as
// "deployments".
func Of[T any](c *Client, group, version, plural string) Objects[T] {
	path := "/apis/" + group + "/" + version
	if group == "" {
		path = "/api/" + version
	}
	return Objects[T]{client: c, group: path, plural: plural}
}

// Where limits List and Informer to objects with these labels, such as
// "dapr.io/enabled=true".
func (o Objects[T]) Where(labels string) Objects[T] {
	o.selector = labels
	return o
}

// to sets the path of a request: the kind's or, with a name, that of one object.
func (o Objects[T]) to(r *rest.Request, namespace, name string) *rest.Request {
	path := []string{o.group}
	if namespace != "" {
		path = append(path, "namespaces", namespace)
	}
	path = append(path, o.plural)
	if name != "" {
		path = append(path, name)
	}
	return r.AbsPath(path...)
}

func read[T any](r rest.Result) (*T, error) {
	data, err := body(r)
	if err != nil {
		return nil, err
	}
	t := new(T)
	if err := json.Unmarshal(data, t); err != nil {
		return nil, fmt.Errorf("parse the response of the API server: %w", err)
	}
	return t, nil
}

// Get reads one object.
func (o Objects[T]) Get(ctx context.Context, namespace, name string) (*T, error) {
	return read[T](o.to(o.client.rest.Get(), namespace, name).Do(ctx))
}

// Create creates the object and returns what the API server stored.
func (o Objects[T]) Create(ctx context.Context, namespace string, object *T) (*T, error) {
	return o.write(ctx, o.to(o.client.rest.Post(), namespace, ""), object)
}

// Update replaces an object and returns what the API server stored. The error is a
// conflict if the object was changed since it was read.
func (o Objects[T]) Update(ctx context.Context, namespace, name string, object *T) (*T, error) {
	return o.write(ctx, o.to(o.client.rest.Put(), namespace, name), object)
}

// Patch changes part of an object and returns what the API server stored.
func (o Objects[T]) Patch(ctx context.Context, namespace, name string, kind types.PatchType, patch []byte) (*T, error) {
	return read[T](o.to(o.client.rest.Patch(kind), namespace, name).Body(patch).Do(ctx))
}

// Delete deletes one object.
func (o Objects[T]) Delete(ctx context.Context, namespace, name string) error {
	return o.to(o.client.rest.Delete(), namespace, name).Do(ctx).Error()
}

func (o Objects[T]) write(ctx context.Context, r *rest.Request, object *T) (*T, error) {
	data, err := json.Marshal(object)
	if err != nil {
		return nil, err
	}
	return read[T](r.SetHeader("Content-Type", runtime.ContentTypeJSON).Body(data).Do(ctx))
}
