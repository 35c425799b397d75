package mcpserver

import (
	"cmp"
	"context"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// kubeContext returns the name of the cluster's context, or "" for this machine and before the source is open.
func (s *server) kubeContext() string {
	src := s.opened.Load()
	if src == nil || !src.InCluster() {
		return ""
	}
	return cmp.Or(src.Cluster.ContextName(), "in-cluster")
}

// nameCluster makes the context the first line of a response's data.
func (s *server) nameCluster(a *response) {
	name := s.kubeContext()
	if name == "" {
		return
	}
	a.about = append([]any{object{"context", name, "namespace", s.opened.Load().Namespace}}, a.about...)
	if s.DefaultCluster && s.AllowChanges {
		a.next += " The context comes from the default kubeconfig, and may differ from that of the user's shell. Have the user confirm it before the first change."
	}
}

// destination is the argument with which a change names its cluster.
type destination struct {
	Context string `json:"context,omitempty" jsonschema:"the Kubernetes context that the user wants to change; nothing is changed if the server has another"`
}

func (d destination) meant() string { return d.Context }

// addChange adds a tool that refuses a change which is meant for another cluster.
func addChange[In interface{ meant() string }](s *server, tool *mcp.Tool, h handler[In]) {
	add(s, tool, withSource(func(ctx context.Context, c *call, in In) (response, error) {
		switch actual := c.kubeContext(); {
		case in.meant() == "" || in.meant() == actual:
			return h(ctx, c, in)
		case actual == "":
			return response{}, usage("context is %q, but this server changes the apps of this machine: the user must start it with -k", in.meant())
		default:
			return response{}, usage("context is %q, but this server changes %q: ask the user, who can start it with --kubeconfig and --context", in.meant(), actual)
		}
	}))
}
