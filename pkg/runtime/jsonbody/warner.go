package jsonbody

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	// maxWarnings is how many warnings a Warner logs at once. After that, it logs one a minute.
	maxWarnings = 20
	// quietFor is how long a Warner does not repeat a warning.
	quietFor = time.Hour
)

type kind int

const (
	unknownField kind = iota
	unknownValue
	unknownParam
	repeated
)

// Ignored is a part of a request that has no effect, although the request is valid.
type Ignored struct {
	kind   kind
	layout *layout
	// in is the object that has the field or, for a value, the field itself.
	in   *field
	name string
}

// String returns a sentence in which the user's text is quoted and truncated.
func (i Ignored) String() string {
	switch i.kind {
	case unknownParam:
		return fmt.Sprintf("the parameter %q of the URL is unknown, and is ignored", i.name)
	case unknownValue:
		return (&Error{i.in.path, i.problem()}).Error()
	}
	return (&Error{join(i.in.path, i.name), i.problem()}).Error()
}

func (i Ignored) problem() string {
	switch i.kind {
	case repeated:
		return "appears twice"
	case unknownValue:
		var names []string
		for n := 1; n < i.in.enum.Values().Len(); n++ { // the first means that none is set
			names = append(names, string(i.in.enum.Values().Get(n).Name()))
		}
		return fmt.Sprintf("has the unknown value %q: use %s", i.name, strings.Join(names, " or "))
	}
	return strings.TrimSuffix("is unknown, and is ignored: "+i.layout.advice(i.in, i.name), ": ")
}

// Warner logs the ignored parts of requests. It is safe for concurrent use. A nil Warner logs nothing.
type Warner struct {
	log   *slog.Logger
	limit *rate.Limiter
	// forms has a *Form without rules for each reflect.Type that Unmarshal has got without one.
	forms sync.Map

	mu sync.Mutex
	// logged stays small, because only a warning within the limit adds to it.
	logged map[warning]bool
	since  time.Time
}

type warning struct {
	route string
	what  any
}

// NewWarner returns a Warner that writes to log.
func NewWarner(log *slog.Logger) *Warner {
	return &Warner{log: log, limit: rate.NewLimiter(rate.Every(time.Minute), maxWarnings)}
}

// Warn logs what a request to a route or a gRPC method has in vain, unless it has done so lately. what must be comparable.
func (w *Warner) Warn(route string, what fmt.Stringer) {
	if w != nil && w.isDue(warning{route, what}) {
		w.log.Warn(fmt.Sprintf("In a request to %s, %s", route, what))
	}
}

func (w *Warner) isDue(key warning) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.since) > quietFor {
		w.logged, w.since = make(map[warning]bool), time.Now()
	}
	if w.logged[key] || !w.limit.Allow() {
		return false
	}
	w.logged[key] = true
	return true
}

type warnerKey struct{}

// Attach returns a context for a server, whose requests then report to w.
func (w *Warner) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, warnerKey{}, w)
}

func warnerOf(r *http.Request) *Warner {
	w, _ := r.Context().Value(warnerKey{}).(*Warner)
	return w
}

// formOf returns the form of a type without rules, or nil if there is no Warner to report to.
func (w *Warner) formOf(t reflect.Type) *Form {
	if w == nil || t == nil {
		return nil
	}
	form, found := w.forms.Load(t)
	if !found {
		form, _ = w.forms.LoadOrStore(t, New(Rules{}, reflect.Zero(t).Interface()))
	}
	return form.(*Form)
}

func warnOf(r *http.Request, ignored []Ignored) {
	if len(ignored) == 0 {
		return
	}
	w := warnerOf(r)
	route := r.Method + " " + r.Pattern
	for _, one := range ignored {
		w.Warn(route, one)
	}
}
