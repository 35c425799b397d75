package dashboard

import (
	"context"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

const (
	// firstWait is how long a page waits for its parts. Slower ones follow as events.
	firstWait = 150 * time.Millisecond
	// loadTimeout is the time limit for loading one part.
	loadTimeout = time.Minute
)

// view is a URL that shows something.
type view struct {
	// path is one segment, such as "traces".
	path string
	// template is the content of the page. It gets a *page.
	template string
	// title is the text in the browser's tab. The value of "id" in the query is added to it.
	title string
	// icon puts the view into the menu. A view without one marks the entry whose path is under.
	icon, under string
	parts       []part
}

// part is a piece of a view that has its own data.
type part struct {
	// name identifies the part's template, which gets a loaded. It is unique among all views.
	name string
	// load returns the data. An error replaces the part: a *notice as an empty state, any other as a failure.
	// With an error of the type incomplete, the part shows the data below a warning.
	load func(context.Context, *request) (any, error)
	// every is the pause between two loads while the page is visible. With 0, the part loads once.
	every time.Duration
	// once, unless it is nil, reports whether the part loads only once for a request, in spite of every.
	once func(*request) bool
	// follow replaces load. It runs while the page is visible, and what it sends is appended to the part.
	// After an error, it begins again.
	follow func(ctx context.Context, r *request, send func(data any)) error
}

// refreshes reports whether the part loads again while the page of a request is visible.
func (p part) refreshes(r *request) bool {
	loadsOnce := p.once != nil && p.once(r)
	return p.every > 0 && !loadsOnce
}

// loaded is what the template of a part gets.
type loaded struct {
	*request
	Data any
}

// notice is an empty state: it says why there is nothing, and what to do next. Only Title is required.
type notice struct {
	Icon, Title, Text, Command string
	Link, Label                string
	// Button is the form of an action that helps.
	Button template.HTML
}

// Error implements error.
func (n *notice) Error() string { return n.Title }

// incomplete marks the error of a load that has some data all the same.
type incomplete struct{ error }

// partly marks err, which may be nil, as incomplete.
func partly(err error) error {
	if err == nil {
		return nil
	}
	return incomplete{err}
}

// frameParts are in every view.
func frameParts() []part {
	return []part{{name: "namespaces", every: slowListEvery, load: loadNamespaces}}
}

func loadNamespaces(ctx context.Context, r *request) (any, error) {
	var maxAge time.Duration
	if r.Source.InCluster() {
		maxAge = examineEvery // it lists the pods of the whole cluster
	}
	names, err := r.server.namespaces.get(ctx, maxAge, func(ctx context.Context) []string {
		names, _ := r.server.source.Namespaces(ctx) // a user who may not list them can type one
		return names
	})
	if len(names) == 1 && r.Source.InCluster() {
		names = nil // the field for typing stays after another one was typed
	}
	names = slices.Concat(names, []string{r.Source.Namespace})
	slices.Sort(names)
	return slices.Compact(names), err
}

// view adds a view.
func (s *Server) view(v view) {
	if v.icon != "" {
		s.menu = append(s.menu, v)
	}
	v.parts = slices.Concat(v.parts, frameParts())
	pattern := "GET /" + v.path
	if v.path == "" {
		pattern += "{$}"
	}
	s.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		req := s.newRequest(r)
		if names, ok := req.values["_part"]; ok {
			s.stream(r.Context(), w, req, slices.DeleteFunc(slices.Clone(v.parts), func(p part) bool { return !slices.Contains(names, p.name) }))
			return
		}
		p := s.newPage(r, req, v)
		p.Content = s.render(v.template, p)
		writeHTML(w, http.StatusOK, s.render("frame", p))
	})
}

// page is what the template of a view gets.
type page struct {
	*request
	Title, Theme string
	Menu         []menuEntry
	Content      template.HTML

	parts map[string]slot
}

type menuEntry struct {
	Link, Title, Icon string
	Current           bool
}

// slot is the place of a part in a page.
type slot struct {
	Name string
	HTML template.HTML
	// Pending means that the part has not loaded, and Live that it changes.
	Pending, Live bool
	// Wait is the URL of the page that waits for all parts, for browsers without scripts.
	Wait string
}

// newPage loads the parts of a view.
func (s *Server) newPage(r *http.Request, req *request, v view) *page {
	p := &page{request: req, Title: v.title, parts: make(map[string]slot)}
	if id := req.Get("id"); id != "" {
		p.Title = id + " · " + v.title
	}
	if cookie, err := r.Cookie("dapr-theme"); err == nil && (cookie.Value == "light" || cookie.Value == "dark") {
		p.Theme = cookie.Value
	}
	for _, entry := range s.menu {
		p.Menu = append(p.Menu, menuEntry{link(entry.path), entry.title, entry.icon, entry.path == v.path || v.icon == "" && entry.path == v.under})
	}

	limit := firstWait
	if req.Get("_wait") != "" {
		limit = loadTimeout
	}
	ctx, cancel := context.WithTimeout(r.Context(), limit)
	defer cancel()
	done, started := make(chan slot, len(v.parts)), 0
	for _, one := range v.parts {
		p.parts[one.name] = slot{Name: one.name, Pending: true, Live: one.refreshes(req) || one.follow != nil, Wait: req.With("page", req.Get("page"), "_wait", "1")}
		if one.load != nil {
			started++
			go func() { done <- slot{Name: one.name, HTML: s.load(ctx, req, one), Live: one.refreshes(req)} }()
		}
	}
	for range started {
		select {
		case one := <-done:
			if ctx.Err() == nil { // else it may show only that it was cut short
				p.parts[one.Name] = one
			}
		case <-ctx.Done():
		}
	}
	return p
}

// Part returns a part of the view, or its loading state.
func (p *page) Part(name string) template.HTML { return p.server.render("part", p.parts[name]) }

// load returns the content of a part.
func (s *Server) load(ctx context.Context, r *request, p part) template.HTML {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	var data any
	err := survive(func() (err error) {
		data, err = p.load(sidecarapi.Untraced(ctx), r) // else an open page would be traffic, and fill the list of traces
		return err
	})
	switch {
	case err == nil:
		return s.render(p.name, loaded{r, data})
	case errors.As(err, new(incomplete)):
		return s.render("incomplete", err) + s.render(p.name, loaded{r, data})
	}
	return s.failure(r, err)
}

// survive returns the error of f, or one for its panic. net/http recovers only the goroutine of the request.
func survive(f func() error) (err error) {
	if caught := panics.Catch(func() { err = f() }); caught != nil {
		return fmt.Errorf("this is a bug in the dashboard: %v", caught.Value)
	}
	return err
}

// failure returns the state that stands for an error.
func (s *Server) failure(r *request, err error) template.HTML {
	if n := (*notice)(nil); errors.As(err, &n) {
		return s.render("notice", n)
	}
	return s.render("failure", loaded{r, err})
}
