package resource

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	operatorv1 "github.com/dapr/dapr/pkg/proto/operator/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// operatorServer responds as the operator does.
type operatorServer struct {
	operatorv1.UnimplementedOperatorServer
	component string
	// These are optional.
	subscription, resiliency, policy, mcpServer string
	events                                      chan *operatorv1.ComponentUpdateEvent
}

func (s *operatorServer) ListComponents(_ context.Context, req *operatorv1.ListComponentsRequest) (*operatorv1.ListComponentResponse, error) {
	if req.GetNamespace() != "shop" {
		return &operatorv1.ListComponentResponse{}, nil
	}
	return &operatorv1.ListComponentResponse{Components: [][]byte{[]byte(s.component)}}, nil
}

func (*operatorServer) ListHTTPEndpoints(context.Context, *operatorv1.ListHTTPEndpointsRequest) (*operatorv1.ListHTTPEndpointsResponse, error) {
	return &operatorv1.ListHTTPEndpointsResponse{}, nil
}

func (s *operatorServer) ListSubscriptionsV2(context.Context, *operatorv1.ListSubscriptionsRequest) (*operatorv1.ListSubscriptionsResponse, error) {
	if s.subscription == "" {
		return nil, status.Error(codes.Unimplemented, "older operators cannot do this")
	}
	return &operatorv1.ListSubscriptionsResponse{Subscriptions: [][]byte{[]byte(s.subscription)}}, nil
}

func (s *operatorServer) ListResiliency(context.Context, *operatorv1.ListResiliencyRequest) (*operatorv1.ListResiliencyResponse, error) {
	if s.resiliency == "" {
		return nil, status.Error(codes.Unimplemented, "older operators cannot do this")
	}
	return &operatorv1.ListResiliencyResponse{Resiliencies: [][]byte{[]byte(s.resiliency)}}, nil
}

func (s *operatorServer) ListWorkflowAccessPolicy(context.Context, *operatorv1.ListWorkflowAccessPolicyRequest) (*operatorv1.ListWorkflowAccessPolicyResponse, error) {
	if s.policy == "" {
		return nil, status.Error(codes.Unimplemented, "older operators cannot do this")
	}
	return &operatorv1.ListWorkflowAccessPolicyResponse{Policies: [][]byte{[]byte(s.policy)}}, nil
}

func (s *operatorServer) WorkflowAccessPolicyUpdate(_ *operatorv1.WorkflowAccessPolicyUpdateRequest, stream operatorv1.Operator_WorkflowAccessPolicyUpdateServer) error {
	if s.policy == "" {
		return status.Error(codes.Unimplemented, "older operators cannot do this")
	}
	if err := stream.Send(&operatorv1.WorkflowAccessPolicyUpdateEvent{Policy: []byte(s.policy), Type: operatorv1.ResourceEventType_DELETED}); err != nil {
		return err
	}
	<-stream.Context().Done()
	return nil
}

func (*operatorServer) ListMCPServers(context.Context, *operatorv1.ListMCPServersRequest) (*operatorv1.ListMCPServersResponse, error) {
	return &operatorv1.ListMCPServersResponse{}, nil
}

func (s *operatorServer) MCPServerUpdate(_ *operatorv1.MCPServerUpdateRequest, stream operatorv1.Operator_MCPServerUpdateServer) error {
	if s.mcpServer == "" {
		return status.Error(codes.Unimplemented, "older operators cannot do this")
	}
	if err := stream.Send(&operatorv1.MCPServerUpdateEvent{McpServer: []byte(s.mcpServer), Type: operatorv1.ResourceEventType_CREATED}); err != nil {
		return err
	}
	<-stream.Context().Done()
	return nil
}

func (*operatorServer) GetConfiguration(_ context.Context, req *operatorv1.GetConfigurationRequest) (*operatorv1.GetConfigurationResponse, error) {
	if req.GetName() != "appconfig" {
		return &operatorv1.GetConfigurationResponse{}, nil
	}
	return &operatorv1.GetConfigurationResponse{Configuration: []byte(
		`{"apiVersion":"dapr.io/v1alpha1","kind":"Configuration","metadata":{"name":"appconfig","uid":"1"},"spec":{"features":[{"name":"HotReload","enabled":false}]}}`)}, nil
}

func (s *operatorServer) ComponentUpdate(_ *operatorv1.ComponentUpdateRequest, stream operatorv1.Operator_ComponentUpdateServer) error {
	if err := stream.SendHeader(nil); err != nil {
		return err
	}
	for {
		select {
		case <-stream.Context().Done():
			return nil
		case e := <-s.events:
			if err := stream.Send(e); err != nil {
				return err
			}
		}
	}
}

func dialOperator(t *testing.T, s *operatorServer) operatorv1.OperatorClient {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	operatorv1.RegisterOperatorServer(server, s)
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, conn.Close()) })
	return operatorv1.NewOperatorClient(conn)
}

const sentComponent = `{"apiVersion":"dapr.io/v1alpha1","kind":"Component","metadata":{"name":"statestore","namespace":"shop","resourceVersion":"7"},
"spec":{"type":"state.redis","version":"v1","metadata":[{"name":"redisHost","value":"redis:6379"},
{"name":"redisPassword","value":"aHVudGVyMg==","secretKeyRef":{"name":"redis","key":"password"}}]},"auth":{"secretStore":"kubernetes"}}`

func TestOperatorLoad(t *testing.T) {
	server := &operatorServer{component: sentComponent, subscription: `{"metadata":{"name":"orders"},"spec":{"pubsubname":"p","topic":"t","routes":{"default":"/orders",
"rules":[{"startWorkflow":{"name":"w"}},{"match":"this_Subscription_needs_a_newer_sidecar","path":"/"}]}}}`,
		resiliency: `{"metadata":{"name":"policies"},"spec":{"policies":{"timeouts":{"short":"2s"}}}}`}
	o := &Operator{Client: dialOperator(t, server), Namespace: "shop", Configuration: "appconfig"}
	loaded, err := o.Load(t.Context())
	require.NoError(t, err)
	require.False(t, loaded.Configuration.FeatureEnabled("HotReload"))
	require.Empty(t, loaded.Mistakes)
	components := Select[*Component](loaded.Resources)
	require.Len(t, components, 1)
	subscriptions := Select[*Subscription](loaded.Resources)
	require.Len(t, subscriptions, 1)
	require.Equal(t, Routes{Default: "/orders", Rules: []Rule{{StartWorkflow: &WorkflowRoute{Name: "w"}}}}, subscriptions[0].Spec.Routes)
	resiliencies := Select[*Resiliency](loaded.Resources)
	require.Len(t, resiliencies, 1)
	require.EqualValues(t, 2*time.Second, resiliencies[0].Spec.Policies.Timeouts["short"])

	spec, err := components[0].Resolve(t.Context(), Env{InlinedSecretStore: "kubernetes"})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"redisHost": "redis:6379", "redisPassword": "hunter2"}, spec.Metadata)
	require.Equal(t, map[string]string{"redisPassword": "redis"}, spec.SecretKeys)

	o.Configuration = "none"
	_, err = o.Load(t.Context())
	require.ErrorContains(t, err, `there is no Configuration "none" in namespace "shop"`)
}

func TestOperatorLoadsResourcesWithHarmlessMistakes(t *testing.T) {
	for name, tt := range map[string]struct {
		document string
		// warnings and mistakes are the expected ones.
		warnings, mistakes []string
	}{
		"neither kind nor apiVersion": {
			document: `{"metadata":{"name":"a"},"spec":{"type":"state.redis"}}`,
		},
		"unknown field": {
			document: `{"metadata":{"name":"a"},"spec":{"type":"state.redis","replicas":1}}`,
			warnings: []string{"operator:1: spec.replicas: unknown field"},
		},
		"invalid time-out": {
			document: `{"metadata":{"name":"a"},"spec":{"type":"state.redis","initTimeout":"soon"}}`,
			warnings: []string{`operator:1: spec.initTimeout: "soon" is not a duration such as "30s" or "1m30s"`},
		},
		"metadata without or with repeated names": {
			document: `{"metadata":{"name":"a"},"spec":{"type":"state.redis","metadata":[{"value":"x"},{"name":"b","value":"1"},{"name":"b","value":"2"}]}}`,
			warnings: []string{"operator:1: spec.metadata[0].name: missing", `operator:1: spec.metadata[2].name: "b" is already set at line 1`},
		},
		"misspelled required field": {
			document: `{"metadata":{"name":"a"},"spec":{"tpye":"state.redis"}}`,
			mistakes: []string{"operator:1: spec.tpye: unknown field; did you mean type?"},
		},
		"unknown category": {
			document: `{"metadata":{"name":"a"},"spec":{"type":"stat.redis"}}`,
			mistakes: []string{`operator:1: spec.type: unknown category "stat"; did you mean state?`},
		},
	} {
		t.Run(name, func(t *testing.T) {
			loaded, err := (&Operator{Client: dialOperator(t, &operatorServer{component: tt.document}), Namespace: "shop"}).Load(t.Context())
			require.NoError(t, err)
			require.Equal(t, tt.mistakes, texts(loaded.Mistakes))
			if tt.mistakes != nil {
				require.Empty(t, loaded.Resources)
				return
			}
			require.Len(t, loaded.Resources, 1)
			require.Equal(t, KindComponent, loaded.Resources[0].Head().Kind)
			require.Equal(t, tt.warnings, texts(loaded.Resources[0].Head().Warnings))
		})
	}
}

func texts(mistakes []*Error) []string {
	var all []string
	for _, e := range mistakes {
		all = append(all, e.Error())
	}
	return all
}

func TestOperatorWatchReportsChanges(t *testing.T) {
	s := &operatorServer{component: sentComponent, events: make(chan *operatorv1.ComponentUpdateEvent)}
	o := &Operator{Client: dialOperator(t, s), Namespace: "shop"}
	ctx, cancel := context.WithCancel(t.Context())
	var changes atomic.Int32
	done := make(chan error, 1)
	go func() { done <- o.Watch(ctx, func() { changes.Add(1) }) }()
	// What changed between Load and now is not missed.
	require.Eventually(t, func() bool { return changes.Load() == 1 }, time.Minute, time.Millisecond)
	s.events <- &operatorv1.ComponentUpdateEvent{Component: []byte(sentComponent)}
	require.Eventually(t, func() bool { return changes.Load() == 2 }, time.Minute, time.Millisecond)
	cancel()
	require.NoError(t, <-done)
}

// An operator can send an event before its lists are up to date.
func TestEventsThatAreNewerThanTheList(t *testing.T) {
	document := func(name, version, typ string) string {
		return `{"metadata":{"name":"` + name + `","resourceVersion":"` + version + `"},"spec":{"type":"` + typ + `"}}`
	}
	s := &operatorServer{component: document("a", "1", "state.redis")}
	o := &Operator{Client: dialOperator(t, s), Namespace: "shop"}
	types := func(want ...string) {
		t.Helper()
		loaded, err := o.Load(t.Context())
		require.NoError(t, err)
		var got []string
		for _, c := range Select[*Component](loaded.Resources) {
			got = append(got, c.Spec.Type)
		}
		require.Equal(t, want, got)
	}
	event := func(document string, typ operatorv1.ResourceEventType) { o.note(KindComponent, []byte(document), typ) }
	types("state.redis")
	event(document("a", "2", "state.sqlite"), operatorv1.ResourceEventType_UPDATED)
	event(document("b", "3", "state.mysql"), operatorv1.ResourceEventType_CREATED)
	types("state.sqlite", "state.mysql")
	event(document("b", "3", "state.mysql"), operatorv1.ResourceEventType_DELETED)
	types("state.sqlite")
	s.component = document("a", "2", "state.sqlite")
	types("state.sqlite")
	s.component = document("a", "4", "state.redis")
	types("state.redis") // the event does not count any more, because the list has had it
	event(document("a", "4", "state.redis"), operatorv1.ResourceEventType_DELETED)
	types()
	event("", 0) // a new stream
	types("state.redis")
}

func TestOperatorSendsMCPServers(t *testing.T) {
	o := &Operator{Namespace: "shop", Client: dialOperator(t, &operatorServer{
		component: sentComponent, mcpServer: `{"metadata":{"name":"tools"},"spec":{"endpoint":{"sse":{"url":"http://tools"}}}}`,
	})}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- o.Watch(ctx, func() {}) }()
	require.Eventually(t, func() bool {
		loaded, _ := o.Load(ctx)
		servers := Select[*MCPServer](loaded.Resources)
		return len(servers) == 1 && servers[0].Server.Endpoint.SSE.URL == "http://tools"
	}, time.Minute, time.Millisecond)
	cancel()
	require.NoError(t, <-done)
}
