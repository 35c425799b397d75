package dashboard

import (
	"cmp"
	"context"
	"html/template"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/appcontrol"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
)

// pageSize is the number of rows on one page of a list.
const pageSize = 50

// request is what views, actions and their templates know of a request. Goroutines may share it.
type request struct {
	// Source has the namespace that the URL chooses.
	Source   source.Source
	ReadOnly bool

	server *Server
	path   string
	values url.Values
	// chosenApp is set by chooseApp.
	chosenApp atomic.Pointer[string]
}

func (s *Server) newRequest(r *http.Request) *request {
	req := &request{Source: s.source, ReadOnly: s.options.ReadOnly, server: s, path: strings.TrimPrefix(r.URL.Path, "/"), values: r.URL.Query()}
	if namespace, ok := r.Context().Value(namespaceKey{}).(string); ok {
		req.Source.Namespace = namespace
	}
	return req
}

// Get returns a value of the query or of the posted form, or "".
func (r *request) Get(name string) string { return r.values.Get(name) }

// With returns the URL of this view with other values, given as pairs of name and value. It leads to the first
// page of a list, unless it sets "page".
func (r *request) With(pairs ...string) string {
	values := maps.Clone(r.values)
	maps.DeleteFunc(values, func(name string, _ []string) bool { return name == "page" || strings.HasPrefix(name, "_") })
	return withValues(r.path, values, pairs)
}

// link returns the URL of a view or action, such as link("app", "id", "shop"). It leaves out empty values.
func link(path string, pairs ...string) string { return withValues(path, url.Values{}, pairs) }

// logAt returns the URL of an app's log at a time, or with an app of "" that of all logs.
func logAt(app string, t time.Time) string {
	return link("logs", "id", app, "at", t.Format(time.RFC3339Nano))
}

func withValues(path string, values url.Values, pairs []string) string {
	for pair := range slices.Chunk(pairs, 2) {
		values.Set(pair[0], pair[1])
	}
	maps.DeleteFunc(values, func(_ string, v []string) bool { return v[0] == "" })
	return (&url.URL{Path: cmp.Or(path, "./"), RawQuery: values.Encode()}).String()
}

// Command returns a command line of dapr for a shell, with the flags that choose the cluster and the namespace.
func (r *request) Command(args ...string) string { return source.CommandFor(r.Source, args...) }

// PlainCommand is like Command, for commands that know no namespace.
func (r *request) PlainCommand(args ...string) string { return source.PlainCommand(r.Source, args...) }

// Pager returns the links below a list. next is the value of "page" for the next page, or "" on the last one.
func (r *request) Pager(next string) template.HTML {
	var links struct{ First, Next string }
	if r.Get("page") != "" {
		links.First = r.With()
	}
	if next != "" {
		links.Next = r.With("page", next)
	}
	return r.server.render("pager", links)
}

// PastTheEnd is the notice of a later page that has no rows.
func (r *request) PastTheEnd() *notice {
	return &notice{Icon: "check", Title: "No more results", Link: r.With(), Label: "First page"}
}

// pageOf returns the page that the request asks for of a list in memory, and the argument of Pager.
func pageOf[T any](r *request, all []T) (rows []T, next string) {
	from, _ := strconv.Atoi(r.Get("page")) // else the first page
	from = min(max(from, 0), len(all))
	if len(all)-from > pageSize {
		return all[from : from+pageSize], strconv.Itoa(from + pageSize)
	}
	return all[from:], ""
}

// Button returns a form with one button, which posts to an action. class is "", "primary" or "danger", and may
// have "small", too. icon may be "".
func (r *request) Button(label, icon, class, action string) template.HTML {
	return r.server.render("button", struct {
		Action string
		Submit template.HTML
	}{action, r.Submit(label, icon, class)})
}

// Submit returns the button of a form that posts to an action. It is disabled if the page is read-only.
func (r *request) Submit(label, icon, class string) template.HTML {
	return r.server.render("submit", struct {
		Label, Icon, Class string
		Disabled           bool
	}{label, icon, class, r.ReadOnly})
}

// noApps is the notice of a view that needs a sidecar, if there is none.
func (r *request) noApps() *notice {
	if r.Source.ByAddress() {
		return &notice{
			Icon: "app", Title: "No address has a sidecar of the namespace " + r.Source.Namespace,
			Text: "This page knows only the sidecars that --sidecars names. This command lists them:", Command: r.PlainCommand("list"),
		}
	}
	if r.Source.InCluster() {
		return &notice{
			Icon: "app", Title: "No pod in the namespace " + r.Source.Namespace + " has a sidecar",
			Text: "Choose another namespace, or annotate a deployment with dapr.io/enabled. This command lists all apps:", Command: r.PlainCommand("list", "--all-namespaces"),
		}
	}
	return &notice{
		Icon: "app", Title: "No app is running",
		Text:    `Start one with its sidecar, and it appears here. "dapr dashboard --kept" opens the data of stopped apps.`,
		Command: r.PlainCommand("run", "--app-id", "myapp", "--app-port", "3000", "--", "node", "app.js"),
	}
}

// notRunning is the notice of a view that needs the sidecar of one app.
func (r *request) notRunning(ctx context.Context, id string) *notice {
	if n := r.asleepNotice(ctx, id); n != nil {
		return n
	}
	n := r.noApps()
	n.Title = id + " is not running"
	if a, ok := appcontrol.Absent(r.Source, id); ok {
		h := attention.HealthOfAbsent(a)
		n.Text, n.Command = h.Label()+". "+h.Why, ""
		if len(a.WaitsFor) == 0 {
			n.Button = r.Button("Start", "play", "primary", link("app-start", "id", id))
		}
	} else if r.Source.ByAddress() {
		n.Title = "No address has a sidecar of " + id
	} else if r.Source.OnMachine() {
		n.Text, n.Command = "If it belongs to a run file, start it in that file's directory:", r.PlainCommand("run", "-f", ".", id)
	}
	return n
}

// sidecars returns those of an app, or of all apps if id is "". If none runs, the error is a notice.
func (r *request) sidecars(ctx context.Context, id string) (sidecars.Set, error) {
	sidecars, err := r.Source.Sidecars(ctx, id)
	if err == nil {
		return sidecars, nil
	}
	switch ids, failed := r.Source.AppIDs(ctx); {
	case failed == nil && id != "" && !slices.Contains(ids, id):
		err = r.notRunning(ctx, id)
	case failed == nil && len(ids) == 0:
		err = r.noneRunning(ctx)
	}
	return sidecars, err
}

// apps returns the ids of the running apps. If there are none, the error is a notice.
func (r *request) apps(ctx context.Context) ([]string, error) {
	ids, err := r.Source.AppIDs(ctx)
	if err == nil && len(ids) == 0 {
		return nil, r.noneRunning(ctx)
	}
	return ids, err
}
