// Package valuecheck finds the values in resources that a sidecar rejects or ignores. It knows no driver: it asks a daprd, which
// opens each component in a dry run, and it locates the errors in the files. It also lists the valid settings of
// name resolution, for programs without its drivers.
package valuecheck

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/resource/pathsetting"
)

// Flag is the only argument of a daprd that reads a JSON array of Requests from its standard input. Its last line of
// output is a JSON array with the error of each, or "". Both programs are of one release.
const Flag = "--check-settings"

// ResolverPrefix begins the Type of a name resolution.
const ResolverPrefix = "nameresolution."

// WarningPrefix begins a response that is no reason to reject a resource.
const WarningPrefix = "warning: "

// Request is a component, or a name resolution, to open in a dry run. It may be a Document instead.
type Request struct {
	// Document is a resource of another kind, in JSON, for the checks of the building blocks. The response has a line
	// for each mistake, which begins with its field.
	Document string

	Type, Version string
	// Settings holds a component's metadata values, and Configuration a name resolver's configuration.
	Settings      map[string]string
	Configuration any
}

// OnlyInAll reports whether the request needs daprd-all.
func (r Request) OnlyInAll() bool {
	if driver, isResolver := strings.CutPrefix(r.Type, ResolverPrefix); isResolver {
		return ResolverOnlyInAll(driver)
	}
	known := catalog.Find(r.Type, r.Version)
	return known != nil && known.OnlyInAll
}

// Sidecar returns the error of each request, or "". Its own error means that it could not check them.
type Sidecar func(ctx context.Context, requests []Request) ([]string, error)

// subject is a resource with the requests that check it.
type subject struct {
	requests []Request
	// mistakes returns those that the responses show.
	mistakes func(responses []string) []*resource.Error
}

// Check returns the first value of each resource that a sidecar would reject. It calls sidecar at most once.
func Check(ctx context.Context, resources []resource.Resource, sidecar Sidecar) (mistakes []*resource.Error, err error) {
	var subjects []subject
	var requests []Request
	for _, r := range resources {
		for _, s := range subjectsOf(ctx, r) {
			if len(s.requests) > 0 {
				subjects = append(subjects, s)
				requests = append(requests, s.requests...)
			}
		}
	}
	if len(requests) == 0 {
		return nil, nil
	}
	responses, err := sidecar(ctx, requests)
	if err != nil {
		return nil, err
	}
	if len(responses) != len(requests) {
		return nil, fmt.Errorf("daprd has sent %d responses to %d requests", len(responses), len(requests))
	}
	for _, s := range subjects {
		mistakes = append(mistakes, s.mistakes(responses[:len(s.requests)])...)
		responses = responses[len(s.requests):]
	}
	return mistakes, nil
}

func subjectsOf(ctx context.Context, r resource.Resource) []subject {
	switch r := r.(type) {
	case *resource.Component:
		return []subject{ofComponent(ctx, r)}
	case *resource.Configuration:
		return []subject{ofResolver(r), ofConfiguration(r)}
	case *resource.Resiliency:
		return []subject{ofDocument(r.Head(), "v1alpha1", resource.ResiliencySpec{Policies: r.Spec.Policies})}
	case *resource.Subscription:
		if len(r.Spec.Metadata) > 0 { // package resourcecheck checks the rest
			return []subject{ofDocument(r.Head(), "v2alpha1", r.Spec)}
		}
	}
	return nil
}

func ofResolver(c *resource.Configuration) subject {
	choice := c.Spec.NameResolution
	driver := strings.ToLower(choice.Component)
	text, _ := json.Marshal(choice)                                                       // it was read from YAML
	if !slices.Contains(ResolverNames(), driver) || strings.Contains(string(text), "$") { // the sidecar's environment may have the variable
		return subject{}
	}
	return subject{
		requests: []Request{{Type: ResolverPrefix + driver, Version: choice.Version, Configuration: choice.Configuration}},
		mistakes: func(responses []string) []*resource.Error {
			if responses[0] == "" {
				return nil
			}
			return []*resource.Error{mistakeAt(c.Head(), "spec.nameResolution.configuration", responses[0])}
		},
	}
}

// guesses take the place of the values that only the sidecar knows. They are valid as numbers, durations, sizes and
// booleans. One more request leaves these settings out.
var guesses = []string{"0", "1"}

func ofComponent(ctx context.Context, c *resource.Component) subject {
	if catalog.Find(c.Spec.Type, c.Spec.Version) == nil {
		return subject{}
	}
	literal := *c
	literal.Spec.Metadata = nil
	var unknown []string
	for _, item := range c.Spec.Metadata {
		if isKnown(c.Spec.Type, item) {
			literal.Spec.Metadata = append(literal.Spec.Metadata, item)
		} else {
			unknown = append(unknown, item.Name)
		}
	}
	spec, err := literal.Resolve(ctx, resource.Env{AppID: "app", Namespace: "default", PodName: "pod"})
	if err != nil { // only references fail, and there are none
		return subject{}
	}
	requests := []Request{{Type: spec.Type, Version: spec.Version, Settings: spec.Metadata}}
	if len(unknown) > 0 {
		for _, guess := range guesses {
			settings := maps.Clone(spec.Metadata)
			for _, name := range unknown {
				settings[name] = guess
			}
			requests = append(requests, Request{Type: spec.Type, Version: spec.Version, Settings: settings})
		}
	}
	return subject{requests, func(responses []string) []*resource.Error { return judge(c, unknown, responses) }}
}

// placeholder matches what Helm, a shell or Kustomize replaces before a sidecar reads the file.
var placeholder = regexp.MustCompile(`\{\{|\$\{|\$\(|^\$[A-Z_][A-Z0-9_]*$`)

// isKnown is false for a value that comes from elsewhere, and for the path of a file that only the sidecar may have.
func isKnown(typ string, item resource.NameValuePair) bool {
	if item.Value == nil || item.SecretKeyRef != nil {
		return item.SecretKeyRef == nil && item.EnvRef == ""
	}
	isRead := func(p pathsetting.Path) bool {
		return p.Name != "" && (p.Need == pathsetting.File || p.Need == pathsetting.Directory)
	}
	value := string(*item.Value)
	return !placeholder.MatchString(value) && !slices.ContainsFunc(pathsetting.In(typ, item.Name, value), isRead)
}

// judge returns the mistake that the responses show. If some values are unknown, an error may be the result of a guess.
// It then counts only if it is about a known setting, and if all guesses that the driver does not blame lead to it.
func judge(c *resource.Component, unknown, responses []string) []*resource.Error {
	responses = slices.Compact(slices.DeleteFunc(slices.Clone(responses), func(message string) bool {
		return slices.ContainsFunc(unknown, func(name string) bool { return mention(message, name) >= 0 })
	}))
	if len(responses) != 1 || responses[0] == "" {
		return nil
	}
	field := "spec.metadata"
	if i := culprit(c, responses[0]); i >= 0 {
		field = fmt.Sprintf("spec.metadata[%d].value", i)
	} else if len(unknown) > 0 {
		return nil
	}
	mistake := mistakeAt(c.Head(), field, responses[0])
	mistake.Harmless = mistake.Harmless || c.Spec.IgnoreErrors
	return []*resource.Error{mistake}
}

// culprit returns the index of the setting that a message names first, or else of one whose value it quotes, or -1.
func culprit(c *resource.Component, message string) int {
	index, first := -1, len(message)
	for i, item := range c.Spec.Metadata {
		if at := mention(message, item.Name); at >= 0 && at < first {
			index, first = i, at
		}
	}
	if index >= 0 {
		return index
	}
	return slices.IndexFunc(c.Spec.Metadata, func(item resource.NameValuePair) bool {
		return item.Value != nil && (strings.Contains(message, `"`+string(*item.Value)+`"`) || strings.Contains(message, "'"+string(*item.Value)+"'"))
	})
}

// mention returns the position of a name in a message, as a whole word in any case, or -1.
func mention(message, name string) int {
	word, err := regexp.Compile(`(?i)\b` + regexp.QuoteMeta(name) + `\b`)
	if err != nil { // the name is not UTF-8
		return -1
	}
	if at := word.FindStringIndex(message); at != nil {
		return at[0]
	}
	return -1
}

func mistakeAt(h *resource.Header, field, message string) *resource.Error {
	at := h.At(field)
	message, harmless := strings.CutPrefix(message, WarningPrefix)
	return &resource.Error{File: at.File, Line: at.Line, Kind: h.Kind, Name: h.Name(), Field: field, Message: message, Harmless: harmless}
}
