package sidecar

import (
	"cmp"
	"context"

	"github.com/hyperdapr/dapr/pkg/blocks/mcp/mcpclient"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/sidecar/opener"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func (s *Sidecar) declaredMCPServer(m *resource.MCPServer) opener.Resource {
	spec := m.Server
	d := opener.Resource{
		// The hooks are not part of the content: their change needs no new connection.
		Target: "MCP server " + m.Name(), Label: m.Name() + " (MCPServer)", Content: []any{spec.Endpoint, spec.IgnoreErrors}, Optional: spec.IgnoreErrors,
		NotOpen: func(reason error) { s.mcp.NotOpen(m.Name(), reason) },
		Close: func(context.Context) error {
			s.mcp.Remove(m.Name())
			return nil
		},
	}
	if store, _, refs := spec.Endpoint.Secrets(); len(refs) > 0 {
		d.SecretStore = componentTarget(cmp.Or(store, mcpclient.DefaultSecretStore))
	}
	return s.withRotation(d, func(ctx context.Context, env resource.Env) error {
		ctx = s.attachMock(ctx, m, &env)
		o := mcpclient.Options{Env: env, MaxMessage: s.o.messageLimit() / 10 * 9, Log: telemetry.Scope(s.base, "dapr.runtime.mcp")}
		o.Patient = s.o.StrictComponents && !spec.IgnoreErrors // an error would end the sidecar, and the server may be starting beside it
		if s.identity != nil {
			o.JWT = s.identity.provider.JWT
		}
		return s.mcp.Open(ctx, m, o)
	})
}
