// Package dashboard serves the page of "dapr dashboard".
//
// A view is a URL with a template. Its data comes in parts, which load at the same time. Parts that are slow or
// that change follow the page as server-sent events, so nothing is asked while no page is open. An action is a
// POST that works as a plain form. The logic of both is in the packages that the commands call.
//
// Each URL is one path segment and a query, and links are relative. So they keep the server's random prefix, and
// the prefix /ns/NAME/, which chooses another namespace.
package dashboard

import (
	"context"
	"crypto/rand"
	"embed"
	"errors"
	"html/template"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
)

const (
	// headerTimeout is the time in which a browser must send the headers of a request.
	headerTimeout = 10 * time.Second
	// idleTimeout ends a connection that has no request, or whose browser does not read an event.
	idleTimeout = 2 * time.Minute
	// prefixLength is the number of random characters in the path of a page. Each has 5 bits.
	prefixLength = 16
)

//go:embed assets templates
var files embed.FS

// Options are the settings of a Server.
type Options struct {
	// ReadOnly refuses all actions.
	ReadOnly bool
}

// Server is the dashboard of one source.
type Server struct {
	source     source.Source
	options    Options
	mux        *http.ServeMux
	templates  *template.Template
	menu       []view
	monitor    traffic.Monitor
	namespaces shared[[]string]
	examined   shared[*attention.Findings]
	faults     faultCache
	calls      callCache
	// states has a *namespaceState for each namespace that has had apps.
	states sync.Map

	// token and ticket are exchanged for a cookie with the value session. The ticket works once.
	token, ticket, session string
	ticketUsed             atomic.Bool
	// prefix is the random first segment of every page's path, with the slash before it. A browser sends a cookie to all
	// ports of a host, so only the cookie's path keeps it from other servers.
	prefix string
}

// New returns a server with a new token.
func New(src source.Source, o Options) *Server {
	s := &Server{source: src, options: o, mux: http.NewServeMux(), token: rand.Text(), ticket: rand.Text(), session: rand.Text()}
	s.prefix = "/" + strings.ToLower(rand.Text()[:prefixLength])
	s.parseTemplates()
	s.mux.HandleFunc("GET /", func(w http.ResponseWriter, _ *http.Request) {
		s.refuse(w, http.StatusNotFound, notice{Title: "Page not found", Text: "Check the URL, or go to the overview.", Link: s.prefix + "/", Label: "Overview"})
	})
	s.mux.HandleFunc("GET /namespace", s.chooseNamespace)

	// The menu has this order.
	s.addOverview()
	s.addApp()
	s.addLogs()
	s.addTraces()
	s.addEvents()
	s.addState()
	s.addStores()
	s.addActors()
	s.addJobs()
	s.addWorkflows()
	return s
}

// Path returns the path and query that let a browser in.
func (s *Server) Path() string { return "/?token=" + s.token }

// PathForOneUse is like Path, but works only once. It is for the arguments of a browser, which other users can read. So it
// must not have the prefix either.
func (s *Server) PathForOneUse() string { return "/?token=" + s.ticket }

// Serve responds to requests until ctx ends.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	server := &http.Server{Handler: s, ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout, BaseContext: func(net.Listener) context.Context { return ctx }}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !s.fromThisPage(w, r) {
		return
	}
	if name := strings.TrimPrefix(r.URL.Path, "/"); strings.HasPrefix(name, "assets/") && !strings.HasSuffix(name, "/") {
		if strings.HasSuffix(name, ".js") {
			w.Header().Set("Content-Type", "text/javascript; charset=utf-8") // the registry of Windows may name another
		}
		http.ServeFileFS(w, r, assets(), strings.TrimPrefix(name, "assets/")) // they have no secret, and the refusals need them
		return
	}
	if strings.HasPrefix(r.URL.Path, s.prefix+"/") {
		http.StripPrefix(s.prefix, http.HandlerFunc(s.servePage)).ServeHTTP(w, r)
		return
	}
	s.servePage(w, r) // a browser sends no cookie here, so only a token lets it in
}

// servePage serves a request whose path is without the prefix.
func (s *Server) servePage(w http.ResponseWriter, r *http.Request) {
	if !s.admitted(w, r) {
		return
	}
	if m := namespacePrefix.FindStringSubmatch(r.URL.Path); m != nil {
		r = r.WithContext(context.WithValue(r.Context(), namespaceKey{}, m[1]))
		http.StripPrefix("/ns/"+m[1], s.mux).ServeHTTP(w, r)
		return
	}
	s.mux.ServeHTTP(w, r)
}

type namespaceKey struct{}

var namespacePrefix = regexp.MustCompile(`^/ns/([A-Za-z0-9][\w.-]{0,62})/`)

// chooseNamespace is the target of the form in the frame.
func (s *Server) chooseNamespace(w http.ResponseWriter, r *http.Request) {
	target := namespacePrefix.FindString("/ns/" + r.URL.Query().Get("name") + "/")
	if target == "" {
		target = "/"
	}
	http.Redirect(w, r, s.prefix+target, http.StatusSeeOther)
}
