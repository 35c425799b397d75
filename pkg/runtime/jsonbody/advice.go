package jsonbody

import (
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// synonyms has, for some of our fields, the names that other products give them. All are in the form of simplify.
var synonyms = map[string][]string{
	"filter":            {"where", "filterby", "condition", "conditions", "criteria", "expr", "tenant", "tenantid", "namespace"},
	"text":              {"q", "search", "keywords", "querytext"},
	"topk":              {"k", "top", "limit", "size", "nresults", "maxresults"},
	"scorethreshold":    {"threshold", "minscore", "maxdistance"},
	"continuationtoken": {"token", "pagetoken", "cursor", "offset"},
	"pagesize":          {"limit", "size", "topk"},
	"page":              {"pagination"},
	"sort":              {"sortby", "orderby"},
	"metric":            {"distance", "distancemetric", "similarity"},
	"ids":               {"keys"},
	"documents":         {"docs"},
	"records":           {"vectors", "points"},
	"values":            {"vector", "embedding"},
	"metadata":          {"meta", "settings", "language"},
	"data":              {"body", "payload", "value"},

	"dapr.workflow.orderingkey":                  {"orderingkey"},
	"dapr.workflow.orderingonpredecessorfailure": {"orderingonpredecessorfailure", "onpredecessorfailure"},
}

var separators = strings.NewReplacer("_", "", "-", "", " ", "", "$", "", "[", "", "]", "")

func simplify(name string) string { return strings.ToLower(separators.Replace(name)) }

// resembles reports whether a name is a misspelling or a synonym of a known one.
func resembles(name, known string) bool {
	name, known = simplify(name), simplify(known)
	hasSimilarLength := max(len(name)-len(known), len(known)-len(name)) <= 2
	return slices.Contains(synonyms[known], name) || name == known+"es" || hasSimilarLength && nearest.IsTypo(name, known)
}

// endangered returns the field that the request would lose if an unknown field of an object were ignored, or nil.
func (l *layout) endangered(in *field, name string) *field {
	return l.nearest(in, func(f *field) bool {
		return f.role == condition && resembles(name, f.name) || f.role == content && simplify(name) == simplify(f.name)
	})
}

func (l *layout) isForeign(name string) bool {
	return slices.ContainsFunc(l.rules.Foreign, func(foreign string) bool { return resembles(name, foreign) })
}

// nearest returns a matching field, preferably of the object in, or nil.
func (l *layout) nearest(in *field, matches func(*field) bool) *field {
	for _, fields := range [][]*field{in.fields, l.all} {
		if i := slices.IndexFunc(fields, matches); i >= 0 {
			return fields[i]
		}
	}
	return nil
}

// advice returns a guess of what an unknown field of an object means, or "".
func (l *layout) advice(in *field, name string) string {
	if meant := l.nearest(in, func(f *field) bool { return resembles(name, f.name) }); meant != nil {
		return advise(meant, in, name)
	}
	return ""
}

// adviceOrNames is advice that lists the fields of the object if there is no guess.
func (l *layout) adviceOrNames(in *field, name string) string {
	if advice := l.advice(in, name); advice != "" {
		return advice
	}
	var names []string
	for _, f := range in.fields {
		names = append(names, f.name)
	}
	return "the fields here are " + strings.Join(names, ", ")
}

func advise(meant, in *field, name string) string {
	switch {
	case meant.parent == in || name != meant.name:
		return "did you mean " + meant.path + "?"
	case meant.parent.path == "":
		return "it belongs at the top level"
	}
	return "it belongs in " + meant.parent.path
}
