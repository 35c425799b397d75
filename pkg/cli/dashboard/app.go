package dashboard

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/apps"
)

func (s *Server) addApp() {
	s.action("app-stop", planStop)
}

func planStop(r *request) (plan, error) {
	id := r.Get("id")
	return plan{
		Title: "Stop " + id, Warning: "The app and its sidecar end.", Command: r.PlainCommand("stop", id),
		run: func(ctx context.Context) (outcome, error) {
			return outcome{Message: "The app has stopped."}, apps.Stop(ctx, r.Source.Layout, id)
		},
	}, nil
}
