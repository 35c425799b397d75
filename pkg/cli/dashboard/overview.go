package dashboard

import (
	"context"
	"time"
)

func (s *Server) addOverview() {
	s.view(view{path: "", template: "overview", title: "Overview", icon: "overview", parts: []part{
		{name: "overview-apps", every: 2 * time.Second, load: loadApps},
	}})
}

func loadApps(ctx context.Context, r *request) (any, error) {
	ids, err := r.apps(ctx)
	var list struct {
		IDs  []string
		Next string
	}
	list.IDs, list.Next = pageOf(r, ids)
	return list, err
}
