package sidecar

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/apierror"
	"github.com/hyperdapr/dapr/pkg/instances"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/version"
)

// metadata answers what the sidecar is and what it has loaded. gRPC sends the
// message of the protocol, HTTP the same as JSON.
type metadata struct {
	// describe returns a new message without the extended metadata.
	describe func() *runtimev1.GetMetadataResponse
	// extended is the metadata that callers have set.
	extended *extended
}

// Callers can set this much metadata: the number of keys, and sizes in bytes.
const (
	maxMetadata      = 100
	maxMetadataKey   = 256
	maxMetadataValue = 64 << 10
)

// extended is the metadata that callers set.
type extended struct {
	// stored, if set, is called for every new value.
	stored func(key, value string) error

	mu     sync.RWMutex
	values map[string]string
}

func (e *extended) all() map[string]string {
	e.mu.RLock()
	defer e.mu.RUnlock()
	all := maps.Clone(e.values)
	if all == nil {
		all = make(map[string]string)
	}
	return all
}

// set checks and sets one value.
func (e *extended) set(key, value string) error {
	refuse := func(format string, args ...any) error {
		return apierror.New("ERR_MALFORMED_REQUEST", http.StatusBadRequest, codes.InvalidArgument, format, args...)
	}
	switch {
	case key == "":
		return refuse("the metadata key is empty")
	case key == instances.PauseEntry:
		return refuse("the metadata key %q belongs to the sidecar: use another one", key)
	case len(key) > maxMetadataKey:
		return refuse("the metadata key has %d bytes; the limit is %d", len(key), maxMetadataKey)
	case len(value) > maxMetadataValue:
		return refuse("the value of metadata %q has %d bytes; the limit is %d", key, len(value), maxMetadataValue)
	case !e.add(key, value):
		return refuse("metadata %q is not set, because there are %d keys already", key, maxMetadata)
	case e.stored == nil:
		return nil
	}
	if err := e.stored(key, value); err != nil {
		return apierror.New("ERR_METADATA_SET", http.StatusInternalServerError, codes.Internal, "metadata %q was set, but not in the machine's registry: %w", key, err)
	}
	return nil
}

// add sets a value, unless there are too many keys.
func (e *extended) add(key, value string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, known := e.values[key]; !known && len(e.values) >= maxMetadata {
		return false
	}
	if e.values == nil {
		e.values = make(map[string]string)
	}
	e.values[key] = value
	return true
}

// keyOutdated is the metadata that says which components and endpoints are in use
// in an old version, and why.
const keyOutdated = "outdated"

// setOutdated sets or removes the metadata keyOutdated.
func (e *extended) setOutdated(text string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.values == nil {
		e.values = make(map[string]string)
	}
	if e.values[keyOutdated] = text; text == "" {
		delete(e.values, keyOutdated)
	}
	if e.stored == nil {
		return nil
	}
	return e.stored(keyOutdated, text)
}

func (m *metadata) get() *runtimev1.GetMetadataResponse {
	res := m.describe()
	res.ExtendedMetadata = m.extended.all()
	res.ExtendedMetadata["daprRuntimeVersion"] = version.Version()
	return res
}

// Routes returns the HTTP operations.
func (m *metadata) Routes() []httpapi.Route {
	return []httpapi.Route{
		{Methods: []string{http.MethodGet}, Path: "/v1.0/metadata", Group: "metadata", ErrorCategory: "common", Version: "v1", Name: "GetMetadata", Handler: m.getMetadata, Public: true},
		{Methods: []string{http.MethodPut}, Path: "/v1.0/metadata/{key}", Group: "metadata", ErrorCategory: "common", Version: "v1", Name: "PutMetadata", Handler: m.putMetadata},
	}
}

func (m *metadata) getMetadata(w http.ResponseWriter, _ *http.Request) error {
	res := m.get()
	body, err := protojson.Marshal(res)
	if err != nil {
		return err
	}
	// protojson varies its white space on purpose, but scripts search this
	// answer with grep.
	var compact bytes.Buffer
	if err := json.Compact(&compact, body); err != nil {
		return err
	}
	answer := compact.Bytes()
	if !res.GetActorRuntime().GetHostReady() { // protojson omits false, but clients expect the field
		answer = bytes.Replace(answer, []byte(`"actorRuntime":{`), []byte(`"actorRuntime":{"hostReady":false,`), 1)
	}
	return httpapi.WriteJSON(w, http.StatusOK, json.RawMessage(unwrapRules(answer)))
}

// unwrapRules turns "rules":{"rules":[…]} into "rules":[…]. Subscriptions have the first
// form over gRPC and the second one over HTTP.
func unwrapRules(answer []byte) []byte {
	var out []byte
	for {
		before, after, found := bytes.Cut(answer, []byte(`"rules":{"rules":`))
		out = append(out, before...)
		if !found {
			return out
		}
		var rules json.RawMessage
		d := json.NewDecoder(bytes.NewReader(after))
		_ = d.Decode(&rules) // protojson wrote it
		out = append(append(out, `"rules":`...), rules...)
		answer = after[d.InputOffset()+1:] // without the closing brace
	}
}

func (m *metadata) putMetadata(w http.ResponseWriter, r *http.Request) error {
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	if err := m.extended.set(httpapi.Param(r, "key"), string(body)); err != nil {
		return err
	}
	return httpapi.Empty(w)
}

// Methods returns the gRPC operations.
func (m *metadata) Methods() grpcapi.Methods {
	return grpcapi.Methods{Group: "metadata", ErrorCategory: "common", Server: metadataRPC{m: m}, Names: []string{"GetMetadata", "SetMetadata"}}
}

type metadataRPC struct {
	runtimev1.UnimplementedDaprServer
	m *metadata
}

// GetMetadata implements runtimev1.DaprServer.
func (r metadataRPC) GetMetadata(context.Context, *runtimev1.GetMetadataRequest) (*runtimev1.GetMetadataResponse, error) {
	return r.m.get(), nil
}

// SetMetadata implements runtimev1.DaprServer.
func (r metadataRPC) SetMetadata(_ context.Context, req *runtimev1.SetMetadataRequest) (*emptypb.Empty, error) {
	if err := r.m.extended.set(req.GetKey(), req.GetValue()); err != nil {
		return nil, err
	}
	return &emptypb.Empty{}, nil
}

// describe returns the metadata without the extended part.
func (s *Sidecar) describe() *runtimev1.GetMetadataResponse {
	o, set := s.o, s.settings.Load()
	res := &runtimev1.GetMetadataResponse{
		Id: o.AppID, RuntimeVersion: version.Version(), EnabledFeatures: set.Configuration.EnabledFeatures(),
		ActorRuntime:            &runtimev1.ActorRuntime{RuntimeStatus: runtimev1.ActorRuntime_DISABLED, Placement: "placement: disconnected"},
		AppConnectionProperties: &runtimev1.AppConnectionProperties{Protocol: o.AppProtocol, ChannelAddress: o.AppChannelAddress},
	}
	for _, c := range s.opener.components() {
		res.RegisteredComponents = append(res.RegisteredComponents, &runtimev1.RegisteredComponents{
			Name: c.spec.Name, Type: c.spec.Type, Version: c.spec.Version, Capabilities: c.owner.Capabilities(c.spec.Name),
		})
	}
	slices.SortFunc(res.RegisteredComponents, func(a, b *runtimev1.RegisteredComponents) int { return strings.Compare(a.Name, b.Name) })
	for _, e := range resource.Select[*resource.HTTPEndpoint](set.Resources) {
		res.HttpEndpoints = append(res.HttpEndpoints, &runtimev1.MetadataHTTPEndpoint{Name: e.Name()})
	}
	for _, r := range resource.Select[*resource.Resiliency](set.Resources) {
		res.Resiliencies = append(res.Resiliencies, &runtimev1.MetadataResiliency{Name: r.Name()})
	}
	res.Subscriptions = s.pubsub.Subscriptions()
	if s.app == nil {
		return res
	}
	res.AppConnectionProperties.Port, res.AppConnectionProperties.MaxConcurrency = int32(o.AppPort), int32(max(o.AppMaxConcurrency, 0))
	if o.AppHealthCheck {
		res.AppConnectionProperties.Health = &runtimev1.AppConnectionHealthProperties{
			HealthCheckPath: o.AppHealthPath, HealthProbeInterval: o.AppHealthInterval.String(),
			HealthProbeTimeout: o.AppHealthTimeout.String(), HealthThreshold: int32(o.AppHealthThreshold),
		}
	}
	return res
}
