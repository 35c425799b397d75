// Package pluggabletest has a pluggable component for tests. It serves every kind of component. Its state is in memory,
// and its events are in files, so that they survive the end of the program.
package pluggabletest

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"

	contrib "github.com/dapr/components-contrib/state"
	componentsv1 "github.com/dapr/dapr/pkg/proto/components/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/reflection"
	reflectionv1alpha "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"
	"google.golang.org/grpc/status"
)

// Component is a program with all services of the protocol.
type Component struct {
	// Folder is where the events are.
	Folder string
	// OldReflection says that the program has only the older reflection service, as with many libraries.
	OldReflection bool

	mu       sync.Mutex
	settings map[string]map[string]string // of the last Init, by service and name of the component
	stores   map[string]contrib.Store     // by their setting "database"
	topics   map[string]*topic
}

// Server returns a server for the component, with options such as interceptors.
func (c *Component) Server(options ...grpc.ServerOption) *grpc.Server {
	c.settings, c.stores, c.topics = make(map[string]map[string]string), make(map[string]contrib.Store), make(map[string]*topic)
	s := grpc.NewServer(append(options, grpc.MaxRecvMsgSize(64<<20))...)
	state := stateStore{c: c}
	componentsv1.RegisterStateStoreServer(s, state)
	componentsv1.RegisterTransactionalStateStoreServer(s, state)
	componentsv1.RegisterQueriableStateStoreServer(s, state)
	componentsv1.RegisterTransactionalStoreMultiMaxSizeServer(s, state)
	componentsv1.RegisterPubSubServer(s, broker{c: c})
	componentsv1.RegisterInputBindingServer(s, input{c: c})
	componentsv1.RegisterOutputBindingServer(s, output{c: c})
	componentsv1.RegisterSecretStoreServer(s, secrets{c: c})
	if c.OldReflection {
		reflectionv1alpha.RegisterServerReflectionServer(s, reflection.NewServer(reflection.ServerOptions{Services: s}))
	} else {
		reflection.RegisterV1(s)
	}
	return s
}

// Serve serves the component on a socket until the process ends.
func Serve(dir, socket string) error {
	l, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	return (&Component{Folder: dir}).Server().Serve(l)
}

// instance returns the name of the component that the sidecar calls.
func instance(ctx context.Context) string {
	md, _ := metadata.FromIncomingContext(ctx)
	return strings.Join(md.Get("x-component-instance"), ",")
}

// initialise keeps the settings of a component. The setting "fail" is the text of an error.
func (c *Component) initialise(ctx context.Context, service string, m *componentsv1.MetadataRequest) error {
	if reason := m.GetProperties()["fail"]; reason != "" {
		return errors.New(reason)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settings[service+"/"+instance(ctx)] = m.GetProperties()
	return nil
}

// of returns the settings of the component that the sidecar calls. Without Init, it has none.
func (c *Component) of(ctx context.Context, service string) (map[string]string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	settings, initialised := c.settings[service+"/"+instance(ctx)]
	if !initialised {
		return nil, status.Errorf(codes.FailedPrecondition, "%s %s is not initialised", service, instance(ctx))
	}
	return settings, nil
}

type secrets struct {
	componentsv1.UnimplementedSecretStoreServer
	c *Component
}

func (s secrets) Init(ctx context.Context, r *componentsv1.SecretStoreInitRequest) (*componentsv1.SecretStoreInitResponse, error) {
	return new(componentsv1.SecretStoreInitResponse), s.c.initialise(ctx, "secrets", r.GetMetadata())
}

func (secrets) Features(context.Context, *componentsv1.FeaturesRequest) (*componentsv1.FeaturesResponse, error) {
	return &componentsv1.FeaturesResponse{Features: []string{"MULTIPLE_KEY_VALUES_PER_SECRET"}}, nil
}

// Get returns a setting of the component as a secret.
func (s secrets) Get(ctx context.Context, r *componentsv1.GetSecretRequest) (*componentsv1.GetSecretResponse, error) {
	settings, err := s.c.of(ctx, "secrets")
	if err != nil {
		return nil, err
	}
	value, found := settings[r.GetKey()]
	if !found {
		return nil, status.Errorf(codes.NotFound, "there is no secret %s", r.GetKey())
	}
	return &componentsv1.GetSecretResponse{Data: map[string]string{r.GetKey(): value}}, nil
}

func (s secrets) BulkGet(ctx context.Context, _ *componentsv1.BulkGetSecretRequest) (*componentsv1.BulkGetSecretResponse, error) {
	settings, err := s.c.of(ctx, "secrets")
	all := &componentsv1.BulkGetSecretResponse{Data: make(map[string]*componentsv1.SecretResponse)}
	for name, value := range settings {
		all.Data[name] = &componentsv1.SecretResponse{Secrets: map[string]string{name: value}}
	}
	return all, err
}

type output struct {
	componentsv1.UnimplementedOutputBindingServer
	c *Component
}

func (o output) Init(ctx context.Context, r *componentsv1.OutputBindingInitRequest) (*componentsv1.OutputBindingInitResponse, error) {
	return new(componentsv1.OutputBindingInitResponse), o.c.initialise(ctx, "output", r.GetMetadata())
}

func (output) ListOperations(context.Context, *componentsv1.ListOperationsRequest) (*componentsv1.ListOperationsResponse, error) {
	return &componentsv1.ListOperationsResponse{Operations: []string{"create", "echo", "wait"}}, nil
}

// Invoke makes an event of the input binding with the operation create. The operation wait lasts until the caller leaves.
func (o output) Invoke(ctx context.Context, r *componentsv1.InvokeRequest) (*componentsv1.InvokeResponse, error) {
	if _, err := o.c.of(ctx, "output"); err != nil {
		return nil, err
	}
	switch r.GetOperation() {
	case "wait":
		<-ctx.Done()
		return nil, ctx.Err()
	case "create":
		return new(componentsv1.InvokeResponse), o.c.topic("binding-" + instance(ctx)).publish(&event{Data: r.GetData(), Metadata: r.GetMetadata()})
	}
	return &componentsv1.InvokeResponse{Data: r.GetData(), Metadata: r.GetMetadata(), ContentType: "text/plain"}, nil
}
