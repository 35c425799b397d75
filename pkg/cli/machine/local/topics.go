package local

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
)

// DeleteTopics deletes the events and the consumers of the local broker's topics that begin with a prefix. It starts the
// local service if necessary: program is the control plane's executable, and env its environment.
func DeleteTopics(ctx context.Context, l layout.Layout, program string, env []string, prefix string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// The apps of a replaced service connect again, as after a crash.
	s, _, err := startOrReplace(ctx, l, program, env, func(s localservice.Service) bool { return !s.DeletesTopics })
	if err != nil {
		return fmt.Errorf("start the local service: %w", err)
	}
	if !s.DeletesTopics {
		return errors.New(program + ` is too old for that: run "dapr init" to update it`)
	}
	return s.Call(ctx, http.MethodDelete, "/topics/"+url.PathEscape(prefix), nil)
}
