package helm

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// schema is a JSON schema. The zero value accepts everything.
type schema struct {
	compiled *jsonschema.Schema
	tree     any
}

func compile(text []byte) (schema, error) {
	if len(text) == 0 {
		return schema{}, nil
	}
	tree, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return schema{}, err
	}
	const name = "values.schema.json"
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource(name, tree); err != nil {
		return schema{}, err
	}
	compiled, err := compiler.Compile(name)
	return schema{compiled, tree}, err
}

// validate checks values against the chart's schema. The error is a *ValuesError, which
// is easier to read than Helm's own.
func (c *Chart) validate(all Values) error {
	if c.schema.compiled == nil {
		return nil
	}
	instance, err := asJSON(all)
	if err != nil {
		return fmt.Errorf("values: %w", err)
	}
	invalid, ok := c.schema.compiled.Validate(instance).(*jsonschema.ValidationError) //nolint:errorlint // documented to be this type, unwrapped
	if !ok {
		return nil
	}
	problems := c.problems(invalid)
	slices.Sort(problems)
	return &ValuesError{Problems: slices.Compact(problems)}
}

// asJSON converts values to the types that the schema library knows.
func asJSON(v Values) (any, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return jsonschema.UnmarshalJSON(bytes.NewReader(text))
}

// problems returns one sentence per validation error, starting with the name of the value.
func (c *Chart) problems(e *jsonschema.ValidationError) []string {
	at := strings.Join(e.InstanceLocation, ".")
	switch k := e.ErrorKind.(type) {
	case *kind.AdditionalProperties:
		var problems []string
		for _, name := range k.Properties {
			problems = append(problems, c.unknown(e.InstanceLocation, name, names(c.schema.at(e.SchemaURL)["properties"])...))
		}
		return problems
	case *kind.Pattern:
		return []string{fmt.Sprintf("%s: %q is not valid%s", at, k.Got, c.wanted(e.SchemaURL))}
	case *kind.AnyOf:
		return []string{at + ": is not valid" + c.wanted(e.SchemaURL)}
	case *kind.Type:
		return []string{fmt.Sprintf("%s: must be of type %s, not %s", at, strings.Join(k.Want, " or "), k.Got)}
	}
	if len(e.Causes) == 0 {
		return []string{at + ": " + e.ErrorKind.LocalizedString(message.NewPrinter(language.English))}
	}
	var problems []string
	for _, cause := range e.Causes {
		problems = append(problems, c.problems(cause)...)
	}
	return problems
}

// unknown reports an unknown value, and suggests a similar name among the defaults and the others.
func (c *Chart) unknown(path []string, name string, others ...string) string {
	at := strings.Join(append(slices.Clone(path), name), ".")
	known, _ := c.defaults.Lookup(path...)
	if near := nearest.Name(name, append(names(known), others...)); near != "" && near != name {
		return fmt.Sprintf("%s: there is no such value; did you mean %q?", at, near)
	}
	return at + ": there is no such value"
}

// wanted returns the description from the part of the schema that an error refers to.
func (c *Chart) wanted(url string) string {
	if text, ok := c.schema.at(url)["description"].(string); ok {
		return "; want " + text
	}
	return ""
}

// at returns the part of the schema that a URL names, or nil.
func (s schema) at(url string) map[string]any {
	_, pointer, _ := strings.Cut(url, "#")
	tree, _ := s.tree.(map[string]any)
	for name := range strings.SplitSeq(strings.Trim(pointer, "/"), "/") {
		tree, _ = tree[name].(map[string]any)
	}
	return tree
}
