package local

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

// DeleteTopics deletes the events and the consumers of the local broker's topics that begin with a prefix. It starts the
// local service if necessary: program is the control plane's executable, and env its environment.
func DeleteTopics(ctx context.Context, l layout.Layout, program string, env []string, prefix string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, _, err := startLocal(ctx, l, program, env)
	if err != nil {
		return fmt.Errorf("start the local service: %w", err)
	}
	return s.Call(ctx, http.MethodDelete, "/topics/"+url.PathEscape(prefix), nil)
}
