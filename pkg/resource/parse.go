package resource

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// Parse reads the resources in data and ignores documents of other API groups.
// Errors use file as the name of the file. Parse returns the resources that can be used, with
// their Warnings, and an error that joins an *Error for each mistake in the other documents.
func Parse(file string, data []byte) ([]Resource, error) {
	var good []Resource
	var mistakes []*Error
	for _, doc := range parse(file, data, "") {
		if doc.usable() {
			good = append(good, doc.resource)
		} else {
			mistakes = append(mistakes, doc.errs...)
		}
	}
	return good, join(mistakes)
}

// document is a YAML document of the group dapr.io. If it has errors, resource
// contains only the fields that could be decoded, or is nil if the kind is unknown.
type document struct {
	resource Resource
	errs     []*Error
	node     *yaml.Node
}

// usable reports whether the document is a resource with only harmless mistakes.
func (d document) usable() bool {
	return d.resource != nil && !slices.ContainsFunc(d.errs, func(e *Error) bool { return !e.Harmless })
}

// parse reads all documents of the group dapr.io. Documents without kind or apiVersion
// have the default kind, unless it is empty.
func parse(file string, data []byte, defaultKind string) []document {
	text, err := textfile.Decode(data)
	if err != nil {
		return []document{unparsed(data, unreadable(file, err))}
	}
	var docs []document
	for _, source := range yamlfile.Documents(text) {
		if source.Node == nil {
			docs = append(docs, unparsed(source.Text, fromYAML(file, source.Err)))
			continue
		}
		if mistake := hiddenPolicy(file, source); mistake != nil {
			docs = append(docs, document{errs: []*Error{mistake}})
		}
		if mistake := strayScopes(file, source.Node); mistake != nil && len(docs) > 0 {
			docs[len(docs)-1].loseScopes(mistake)
			continue
		}
		repeated := repeatedKeys(file, source)
		for _, n := range items(source.Node) {
			doc, ok := read(file, n, defaultKind)
			if !ok {
				continue
			}
			if source.Err != nil {
				docs = append(docs, unparsed(source.Text, fromYAML(file, source.Err)))
				break
			}
			doc.add(repeated)
			if doc.resource == nil && resemblesPolicy(doc.node) {
				asPolicy(doc.errs)
			}
			repeated = nil // once for a list
			docs = append(docs, doc)
		}
	}
	return docs
}

// strayScopes returns the mistake of a document that has nothing but scopes, or else nil.
func strayScopes(file string, n *yaml.Node) *Error {
	fields := pairs(n)
	if n.Kind != yaml.MappingNode || len(fields) != 1 || fields[0].key.Value != "scopes" {
		return nil
	}
	return &Error{File: file, Line: n.Line, Field: "scopes", Message: `a line "---" separates this field from its resource; remove that line`}
}

// loseScopes refuses a resource whose scopes are in the next document, because all apps would get it.
func (d *document) loseScopes(mistake *Error) {
	if d.resource != nil {
		d.add([]*Error{mistake})
	}
}

// add completes the mistakes of the document.
func (d *document) add(mistakes []*Error) {
	d.errs = append(d.errs, mistakes...)
	blameTypos(d.errs)
	sortByLine(d.errs)
	if d.resource == nil {
		return
	}
	h := d.resource.Head()
	for _, e := range d.errs {
		e.Kind, e.Name = h.Kind, h.Name()
		if h.Kind == KindWorkflowAccessPolicy && !e.Harmless && strings.HasPrefix(e.Field, "scopes") {
			h.Scopes = nil // so that the mistake reaches the apps that were meant
		}
	}
	if !d.usable() {
		return
	}
	h.Warnings = d.errs
	if c, ok := d.resource.(*Configuration); ok {
		c.Spec.Workflow.withholdRetries(d.errs)
	}
}

// unreadable converts an error of package textfile.
func unreadable(file string, err error) *Error {
	if e, ok := errors.AsType[*textfile.EncodingError](err); ok {
		return &Error{File: file, Line: e.Line, Message: "not text in UTF-8, or in UTF-16 with a byte order mark; save the file as UTF-8"}
	}
	return &Error{File: file, Message: "cannot be read: " + textfile.Cause(err).Error()}
}

// items returns the items of a list, as "kubectl get -o yaml" writes it, or else the node itself.
func items(n *yaml.Node) []*yaml.Node {
	if n = followAlias(n); n.Kind != yaml.MappingNode || !strings.HasSuffix(entry(n, "kind").value, "List") {
		return []*yaml.Node{n}
	}
	for _, p := range pairs(n) {
		if list := followAlias(p.value); p.key.Value == "items" && list.Kind == yaml.SequenceNode {
			var all []*yaml.Node
			for _, item := range list.Content {
				all = append(all, items(item)...)
			}
			return all
		}
	}
	return []*yaml.Node{n}
}

// read decodes a document. It returns false for a document of another API group.
func read(file string, n *yaml.Node, defaultKind string) (document, bool) {
	n = followAlias(n)
	if n.Kind != yaml.MappingNode {
		return document{}, false
	}
	apiVersion, kind := entry(n, "apiVersion"), entry(n, "kind")
	if defaultKind != "" {
		kind.value = cmp.Or(kind.value, defaultKind)
		version := "v1alpha1"
		if defaultKind == KindSubscription {
			version = "v2alpha1"
		}
		apiVersion.value = cmp.Or(apiVersion.value, Group+"/"+version)
	}
	group, version, _ := strings.Cut(apiVersion.value, "/")
	versions, known := kinds[kind.value]
	isMisspelled := known && (group == "" || nearest.Name(group, []string{Group}) != "")
	isPolicy := isPolicyKind(kind.value) || group == "" && resemblesPolicy(n)
	if group != Group && !isMisspelled && !isPolicy {
		return document{}, false
	}

	fail := func(e fieldEntry, format string, args ...any) (document, bool) {
		err := &Error{File: file, Line: e.line, Field: e.name, Message: fmt.Sprintf(format, args...)}
		return document{errs: []*Error{err}, node: n}, true
	}
	wanted := func(prefix string) string {
		if !known {
			return prefix + "v1alpha1"
		}
		return prefix + strings.Join(slices.Sorted(maps.Keys(versions)), " or "+prefix)
	}
	switch {
	case group == "":
		return fail(apiVersion, "missing; write %s", wanted(Group+"/"))
	case group != Group:
		return fail(apiVersion, "unknown group %q; did you mean %s?", group, wanted(Group+"/"))
	case kind.value == "":
		return fail(kind, "missing; write one of %s", strings.Join(kindNames(), ", "))
	case !known:
		doc, _ := fail(kind, "unknown kind %q%s", kind.value, nearest.Hint(kind.value, kindNames()))
		_, nearMiss := yamlfile.Likely(kind.value, kindNames())
		doc.errs[0].Harmless = !nearMiss // a kind of a newer Dapr
		return doc, true
	case versions[version] == nil:
		return fail(apiVersion, "unknown version %q of %s; write %s", version, kind.value, wanted(Group+"/"))
	}

	r := versions[version]()
	errs := decode(file, n, r)
	r.Head().APIVersion, r.Head().Kind = apiVersion.value, kind.value
	if old, ok := r.(*subscriptionV1); ok {
		r = old.toV2()
	}
	return document{resource: r, errs: errs, node: n}, true
}

type fieldEntry struct {
	name, value string
	line        int
}

// entry returns a top-level string field. If the field is missing, the line is where the document begins.
func entry(n *yaml.Node, name string) fieldEntry {
	for _, p := range pairs(n) {
		if strings.EqualFold(p.key.Value, name) {
			return fieldEntry{name, followAlias(p.value).Value, p.key.Line}
		}
	}
	return fieldEntry{name: name, line: n.Line}
}

func kindNames() []string { return slices.Sorted(maps.Keys(kinds)) }
