package resource

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"

	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
)

// An app without a WorkflowAccessPolicy allows everything. So a document that cannot be read must still count as a policy
// if it may be one. Its mistakes then have that Kind, and the sidecar applies a policy without rules in its place.

// asPolicy gives mistakes the kind WorkflowAccessPolicy, and makes them errors.
func asPolicy(mistakes []*Error) {
	for _, e := range mistakes {
		e.Kind = KindWorkflowAccessPolicy
		e.Harmless = false
	}
}

// unparsed returns the document for a text that has a mistake in its syntax or its encoding.
func unparsed(text []byte, mistake *Error) document {
	doc := document{errs: []*Error{mistake}}
	if mentionsPolicy(text) {
		asPolicy(doc.errs)
	}
	return doc
}

// isPolicyKind reports whether a word is WorkflowAccessPolicy, or a typo of it.
func isPolicyKind(word string) bool {
	_, nearMiss := yamlfile.Likely(word, []string{KindWorkflowAccessPolicy})
	return nearMiss
}

// policyPatterns find the signs of a policy in a text that cannot be parsed.
type policyPatterns struct{ comment, longWord, callers *regexp.Regexp }

var patternsOfPolicy = sync.OnceValue(func() policyPatterns {
	return policyPatterns{
		comment:  regexp.MustCompile(`(?m)(^|\s)#.*$`),
		longWord: regexp.MustCompile(`[A-Za-z]{15,}`),
		callers:  regexp.MustCompile(`(?i)\bcallers["']?\s*:`),
	}
})

// mentionsPolicy reports whether a text has the kind of a policy, or its field "callers", outside comments.
func mentionsPolicy(text []byte) bool {
	patterns := patternsOfPolicy()
	text = bytes.ReplaceAll(text, []byte{0}, nil) // UTF-16 that could not be decoded
	text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	text = patterns.comment.ReplaceAll(text, nil)
	return patterns.callers.Match(text) || slices.ContainsFunc(patterns.longWord.FindAllString(string(text), -1), isPolicyKind)
}

// resemblesPolicy reports whether a mapping has the kind of a policy, a typo of that, or the rules of a policy.
func resemblesPolicy(n *yaml.Node) bool {
	isCallers := func(field string, _ *yaml.Node) bool { return strings.EqualFold(field, "spec.rules[].callers") }
	return isPolicyKind(entry(n, "kind").value) || holds("", n, isCallers)
}

// hiddenPolicy returns the mistake of a document that is valid YAML, but in which read would not find the policy. It returns
// nil for other documents.
func hiddenPolicy(file string, source yamlfile.Document) *Error {
	root := followAlias(source.Node)
	if root.Kind != yaml.MappingNode && mentionsPolicy(source.Text) {
		return &Error{
			File: file, Line: root.Line, Kind: KindWorkflowAccessPolicy,
			Message: `a resource must be a mapping: begin each with "apiVersion: " at the start of a line, and separate them with a line "---"`,
		}
	}
	// Without a line "---", the next resource replaces the fields of the policy.
	for i, w := range source.Warnings {
		if strings.EqualFold(w.Field, "kind") && isPolicyKind(source.Replaced[i].Value) {
			mistake := fromYAML(file, w)
			mistake.Kind = KindWorkflowAccessPolicy
			return mistake
		}
	}
	return nil
}
