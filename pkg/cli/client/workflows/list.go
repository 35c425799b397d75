package workflows

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// pageSize is the most instances that one request asks for.
const pageSize = 1000

// List returns the instances that match a query, the oldest first. With a Limit, it returns at most that many of
// the newest ones, and the Token for the rest, or "" at the end. Without one, it returns all.
func (a *App) List(ctx context.Context, q workflowapi.Query) (found []workflowapi.Instance, token string, err error) {
	return a.ListWithError(ctx, q, "")
}

// ListWithError is List for the instances whose error contains a text, or whose ErrorGroup has that ID. The empty text
// selects all instances.
func (a *App) ListWithError(ctx context.Context, q workflowapi.Query, text string) (found []workflowapi.Instance, token string, err error) {
	if text != "" && len(q.Statuses) == 0 {
		q.Statuses = []string{"FAILED", "STALLED"}
	}
	q.Brief = q.Brief && text == "" // the error is in the history
	limit, seen := q.Limit, map[string]bool{}
	for {
		q.Limit = pageSize
		if limit > 0 {
			q.Limit = min(pageSize, limit-len(found))
		}
		page, err := a.Page(ctx, q)
		if err != nil {
			return nil, "", err
		}
		for _, i := range page.Instances {
			if !seen[i.ID] && hasError(i, text) { // a scan of Redis can return a key twice
				seen[i.ID] = true
				found = append(found, i)
			}
		}
		if q.Token, q.Reindex = page.Token, false; q.Token == "" || limit > 0 && len(found) >= limit {
			break
		}
	}
	slices.SortFunc(found, func(a, b workflowapi.Instance) int {
		return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.ID, b.ID))
	})
	return found, q.Token, nil
}

// Page returns one page of the instances that match a query, the newest first. It fails if the sidecar has ignored a
// filter, so that no caller acts on the instances of other tenants.
func (a *App) Page(ctx context.Context, q workflowapi.Query) (page workflowapi.Page, err error) {
	err = a.client.Workflows(ctx, http.MethodGet, workflowapi.Path+"?"+q.Values().Encode(), nil, &page)
	if err == nil && !q.Honored(page) {
		return workflowapi.Page{}, fmt.Errorf("a sidecar of the app %s is too old to filter by key or by a prefix of the ID: upgrade its sidecars, or use other filters", a.ID)
	}
	return page, err
}

// WithoutReruns returns the instances whose work no rerun has taken over, neither their own nor that of a failed ancestor
// in the list. It keeps their order.
func WithoutReruns(instances []workflowapi.Instance) []workflowapi.Instance {
	children := make(map[string][]workflowapi.Instance)
	var queue []workflowapi.Instance
	for _, i := range instances {
		if i.RerunAs != "" {
			queue = append(queue, i)
		} else if i.Status == "FAILED" && i.Parent != "" {
			children[i.Parent] = append(children[i.Parent], i)
		}
	}
	takenOver := make(map[string]bool)
	for ; len(queue) > 0; queue = queue[1:] {
		id := queue[0].ID
		takenOver[id] = true
		queue = append(queue, children[id]...)
		delete(children, id)
	}
	return slices.DeleteFunc(slices.Clone(instances), func(i workflowapi.Instance) bool { return takenOver[i.ID] })
}
