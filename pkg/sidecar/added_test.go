package sidecar

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

const daprService = "/dapr.proto.runtime.v1.Dapr/"

// greeter is a block with a method that the linked service Dapr lacks.
type greeter struct{}

func (greeter) Methods() grpcapi.Methods {
	m := grpcapi.Methods{Group: "greeter"}
	m.Added = append(m.Added, proto119.Unary("Greet", func(_ context.Context, in *proto119.NamedActorTimer) (*proto119.NamedActorTimer, error) {
		return &proto119.NamedActorTimer{Name: "hello " + in.GetName()}, nil
	}))
	return m
}

func TestAnAddedMethodFollowsTheAPILists(t *testing.T) {
	for lists, want := range map[string]string{
		"allowed: [{name: greeter, version: v1, protocol: grpc}, {name: vector}]": "hello ada",
		"denied: [{name: greeter, protocol: grpc}]":                               "",
	} {
		config := filepath.Join(t.TempDir(), "config.yaml")
		require.NoError(t, os.WriteFile(config, []byte("{apiVersion: dapr.io/v1alpha1, kind: Configuration, metadata: {name: c}, spec: {api: {"+lists+"}}}"), 0o600))
		r := startWith(t, []block.Block{greeter{}}, t.TempDir(), nil, "--app-id", "a", "--config", config)
		r.waitReady("/v1.0/healthz")
		res := new(proto119.NamedActorTimer)
		err := r.dial().Invoke(t.Context(), daprService+"Greet", &proto119.NamedActorTimer{Name: "ada"}, res)
		require.Equal(t, want, res.GetName())
		if want == "" {
			require.ErrorContains(t, err, "API lists do not allow it")
		}
	}
}
