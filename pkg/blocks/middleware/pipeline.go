package middleware

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// The fields of the Configuration that list middleware.
const (
	apiField = "spec.httpPipeline"
	appField = "spec.appHttpPipeline"
)

// ForAPI returns the pipeline for requests to the HTTP API. It is nil if the Configuration lists no
// middleware.
func (b *Block) ForAPI(c *resource.Configuration) httpapi.Pipeline {
	return b.pipeline(apiField, c.Spec.HTTPPipeline.Handlers)
}

// ForApp returns the pipeline for calls of the app. It is nil if the Configuration lists no
// middleware.
func (b *Block) ForApp(c *resource.Configuration) httpapi.Pipeline {
	return b.pipeline(appField, c.Spec.AppHTTPPipeline.Handlers)
}

// pipeline returns a pipeline that refuses all requests while one of its handlers is not open,
// because that one could be what protects the app.
func (b *Block) pipeline(field string, handlers []resource.Handler) httpapi.Pipeline {
	if len(handlers) == 0 {
		return nil
	}
	return func(w http.ResponseWriter, r *http.Request, next http.Handler) error {
		p := &passage{handlers: make([]*component.Instance[*handler], 0, len(handlers)), next: next}
		defer p.release()
		for _, h := range handlers {
			open, err := b.get(h)
			if err != nil {
				return errNotOpen(field, h, err)
			}
			p.handlers = append(p.handlers, open)
		}
		r = r.WithContext(context.WithValue(r.Context(), passageKey{}, p))
		r.Body = &originalBody{r.Body}
		p.ServeHTTP(w, r)
		return nil
	}
}

// get returns the component of a handler, which the caller releases.
func (b *Block) get(h resource.Handler) (*component.Instance[*handler], error) {
	open, err := b.handlers.Get(h.Name)
	if err != nil {
		return nil, reason(err)
	}
	if spec := open.Component.spec; !matches(h, spec.Type, spec.Version) {
		open.Release()
		return nil, fmt.Errorf("the component has the type %s/%s", spec.Type, spec.Version)
	}
	return open, nil
}

// Missing returns the handlers because of which a pipeline refuses all requests, each with its reason. The pipeline of the
// HTTP API counts only if the app may depend on that API, and the pipeline for calls of the app only if the app takes
// them over HTTP. Missing does not block.
func (b *Block) Missing(needsHTTPAPI, hasHTTPApp bool) (missing []string) {
	c := b.configuration.Load()
	if c == nil {
		return nil
	}
	check := func(field string, handlers []resource.Handler) {
		for _, h := range handlers {
			open, err := b.get(h)
			if err != nil {
				missing = append(missing, fmt.Sprintf("middleware %s in the Configuration's %s: %v", describe(h), field, err))
				continue
			}
			open.Release()
		}
	}
	if needsHTTPAPI {
		check(apiField, c.Spec.HTTPPipeline.Handlers)
	}
	if hasHTTPApp {
		check(appField, c.Spec.AppHTTPPipeline.Handlers)
	}
	return missing
}

// matches reports whether a handler of the Configuration means a component of the type.
func matches(h resource.Handler, typ, version string) bool {
	orV1 := func(version string) string {
		if version == "" {
			return "v1"
		}
		return version
	}
	return strings.EqualFold(h.Type, typ) && strings.EqualFold(orV1(h.Version), orV1(version))
}

func reason(err error) error {
	var missing *component.MissingError
	if errors.As(err, &missing) && missing.Reason != nil {
		return missing.Reason
	}
	if missing != nil && missing.Ignored != nil {
		return missing
	}
	return errors.New("this app has no such component: check its name and its scopes, and the log of the sidecar")
}

// passage is the way of one request through a pipeline.
type passage struct {
	handlers []*component.Instance[*handler]
	at       int // the next handler
	next     http.Handler
	released bool
}

type passageKey struct{}

// ServeHTTP calls the next handler. Handlers stay open until all have passed the request on. They do
// not wait for its end, because a stream can last for hours.
func (p *passage) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if p.at == len(p.handlers) {
		p.release()
		restoreBody(r)
		p.next.ServeHTTP(w, r)
		return
	}
	h := p.handlers[p.at].Component
	p.at++
	defer func() { p.at-- }() // middleware may pass a request on twice
	h.ServeHTTP(w, r)
}

func (p *passage) release() {
	if p.released {
		return
	}
	p.released = true
	for _, h := range p.handlers {
		h.Release()
	}
}

// proceed is what all middleware calls next. So a component is made once, not for each request.
func proceed(w http.ResponseWriter, r *http.Request) {
	p, ok := r.Context().Value(passageKey{}).(*passage)
	if !ok {
		http.Error(w, "the middleware has dropped the context of the request", http.StatusInternalServerError)
		return
	}
	p.ServeHTTP(w, r)
}

// Apply takes the other settings of the Configuration. It logs an error for each handler that has no
// component.
func (b *Block) Apply(_ context.Context, s *resource.Settings) error {
	b.configuration.Store(s.Configuration)
	b.strict.Store(s.Configuration.Spec.WASM.StrictSandbox)
	for _, text := range Undeclared(s) {
		b.log.ErrorContext(diagnostics.Outage("HTTP requests"), text)
	}
	return nil
}

// Undeclared describes each handler of the Configuration that has no component.
func Undeclared(s *resource.Settings) (found []string) {
	components := resource.Select[*resource.Component](s.Resources)
	var names []string
	for _, c := range components {
		if strings.HasPrefix(c.Spec.Type, "middleware.http.") {
			names = append(names, c.Name())
		}
	}
	report := func(field, effect string, handlers []resource.Handler) {
		for _, h := range handlers {
			if slices.ContainsFunc(components, func(c *resource.Component) bool { return c.Name() == h.Name && matches(h, c.Spec.Type, c.Spec.Version) }) {
				continue
			}
			hint := "."
			if likely := nearest.Name(h.Name, names); likely != "" && likely != h.Name {
				hint = fmt.Sprintf("; did you mean %s?", likely)
			}
			found = append(found, fmt.Sprintf("Configuration: %s lists %s, but this app has no component with this name and type%s %s fail until it has", field, describe(h), hint, effect))
		}
	}
	report(apiField, "Requests to the HTTP API", s.Configuration.Spec.HTTPPipeline.Handlers)
	report(appField, "Calls of the app", s.Configuration.Spec.AppHTTPPipeline.Handlers)
	return found
}
