package jsonbody

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/urlquery"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// Params returns the form of a request that has its fields in the URL's query. The conditions restrict the operation.
func Params(conditions []string, others ...string) *Form {
	return &Form{sync.OnceValue(func() *layout {
		// The names are not passed as rules, in which a dot would separate the parts of a path.
		l := newLayout(Rules{}, nil)
		for _, name := range conditions {
			l.child(l.root, name).role = condition
		}
		for _, name := range others {
			l.child(l.root, name)
		}
		for _, f := range l.all {
			f.inURL = true
		}
		return l
	})}
}

// CheckParams applies the form to the parameters of a request's URL, except its metadata. It rejects one that is meant
// as a field that must not be ignored, and warns of other unknown ones. The error is an *apierror.Error.
func (f *Form) CheckParams(r *http.Request) error {
	if r.URL.RawQuery == "" {
		return nil
	}
	l, params := f.layout(), urlquery.Values(r.URL.RawQuery)
	var ignored []Ignored
	for _, key := range slices.Sorted(maps.Keys(params)) {
		if l.hasParam(key) || strings.HasPrefix(key, "metadata.") {
			continue
		}
		name := printable.Head(key, maxName)
		if problem := l.paramProblem(name); problem != "" && params.Get(key) != "" {
			return errParam(name, problem)
		}
		ignored = append(ignored, Ignored{kind: unknownParam, layout: l, in: l.root, name: name})
	}
	warnOf(r, ignored)
	return nil
}

func errParam(name, problem string) error {
	return apierror.New("ERR_MALFORMED_REQUEST", http.StatusBadRequest, codes.InvalidArgument,
		"the parameter %q of the URL %s", name, problem).WithField(name, problem)
}

func (l *layout) hasParam(name string) bool {
	return slices.ContainsFunc(l.all, func(known *field) bool { return known.inURL && known.name == name })
}

// paramProblem returns why an unknown parameter must not be ignored, or "".
func (l *layout) paramProblem(name string) string {
	meant := l.endangered(l.root, name)
	switch {
	case meant != nil && meant.inURL:
		return "is unknown: did you mean " + meant.name + "?"
	case meant != nil:
		return "is unknown: set " + meant.path + " in the body"
	case l.isForeign(name):
		return "belongs to another operation: check the method and the path"
	}
	return ""
}
