package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

const (
	chartPage = "docs/reference/chart-values.md"
	chartDir  = "embed/chart"
	// withoutEffect begins the comment of a value that the chart accepts and ignores.
	withoutEffect = "No effect"
)

const chartIntro = `<!-- Written by "make docs" from the values.yaml files and the schema in embed/chart: change their comments. -->

# Values of the chart

Set these values with ` + "`--set NAME=VALUE`" + ` or in a values file, for ` + "`dapr init -k`, `dapr upgrade -k`" + ` or Helm.
[Kubernetes](../guide/kubernetes.md) says how to install the chart. The defaults are those of a build from source; a release sets its own image.

The chart rejects an unknown name, except below ` + "`dapr_scheduler`" + `. A value that is marked **No effect** is accepted so that
the values of a Dapr installation keep working.
`

// schema is the part of JSON Schema that says what a value accepts.
type schema struct {
	Ref         string `json:"$ref"`
	Comment     string `json:"$comment"`
	Description string
	Type        any // a name, or a list of names
	Enum        []any
	Properties  map[string]*schema
	Definitions map[string]*schema
}

// chartValue is a value or a group of values.
type chartValue struct {
	name      string
	byDefault *yaml.Node // nil if only the schema has the value
	comment   string
	schema    *schema
	children  []*chartValue
}

// chartValues writes the reference. It fails if a value has no comment, and inherits none.
func chartValues(root fs.FS) ([]byte, error) {
	top, err := readChart(root)
	if err != nil {
		return nil, err
	}
	var mistakes []error
	b := bytes.NewBufferString(chartIntro)
	for _, section := range top.children {
		fmt.Fprintf(b, "\n## %s\n\n| value | default | accepts | meaning |\n|---|---|---|---|\n", section.name)
		mistakes = append(mistakes, section.write(b, ""))
	}
	return b.Bytes(), errors.Join(mistakes...)
}

// readChart returns the values of the chart and of its sub-charts as one tree.
func readChart(root fs.FS) (*chartValue, error) {
	text, err := fs.ReadFile(root, chartDir+"/values.schema.json")
	if err != nil {
		return nil, err
	}
	top := new(chartValue)
	if err := json.Unmarshal(text, &top.schema); err != nil {
		return nil, fmt.Errorf("values.schema.json: %w", err)
	}
	subcharts, err := fs.Glob(root, chartDir+"/charts/*/values.yaml")
	if err != nil {
		return nil, err
	}
	if err := top.read(root, chartDir+"/values.yaml"); err != nil {
		return nil, err
	}
	top.child("global").comment = "" // it is about the file
	for _, file := range subcharts {
		if err := top.child(path.Base(path.Dir(file))).read(root, file); err != nil {
			return nil, err
		}
	}
	top.addSchema(top.schema, top.schema.Definitions)
	return top, nil
}

func (v *chartValue) read(root fs.FS, file string) error {
	text, err := fs.ReadFile(root, file)
	if err != nil {
		return err
	}
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	for _, mapping := range document.Content {
		v.addDefaults(mapping)
	}
	return nil
}

// child returns the value with a key, and adds it if it is new.
func (v *chartValue) child(key string) *chartValue {
	name := strings.TrimPrefix(v.name+"."+key, ".")
	i := slices.IndexFunc(v.children, func(c *chartValue) bool { return c.name == name })
	if i >= 0 {
		return v.children[i]
	}
	c := &chartValue{name: name, schema: new(schema)}
	v.children = append(v.children, c)
	return c
}

// addDefaults adds the keys of a mapping. A mapping in braces is one value.
func (v *chartValue) addDefaults(node *yaml.Node) {
	if node.Kind != yaml.MappingNode || node.Style == yaml.FlowStyle {
		v.byDefault = node
		return
	}
	for pair := range slices.Chunk(node.Content, 2) {
		key, value := pair[0], pair[1]
		c := v.child(key.Value)
		c.comment = commentText(cmp.Or(key.HeadComment, key.LineComment, value.LineComment))
		c.addDefaults(value)
	}
}

// addSchema adds the types, and the values that have no default.
func (v *chartValue) addSchema(s *schema, definitions map[string]*schema) {
	if defined := definitions[path.Base(s.Ref)]; defined != nil {
		s = defined
	}
	v.schema = s
	if len(v.children) == 0 {
		v.comment = cmp.Or(v.comment, s.Comment)
		return
	}
	for _, key := range slices.Sorted(maps.Keys(s.Properties)) {
		copiedByHelm := key == "global" && v.name != ""
		if !copiedByHelm {
			v.child(key).addSchema(s.Properties[key], definitions)
		}
	}
}

func commentText(comment string) string {
	var words []string
	for line := range strings.Lines(comment) {
		words = append(words, strings.Fields(strings.TrimLeft(line, "# "))...)
	}
	return strings.Join(words, " ")
}

// write writes the rows of v. A value without a comment has that of the nearest group.
func (v *chartValue) write(b *bytes.Buffer, inherited string) error {
	meaning := cmp.Or(v.comment, inherited)
	if len(v.children) == 0 {
		if meaning == "" {
			return fmt.Errorf("the chart's value %s has no meaning: write a comment above it or above its parent in values.yaml, or a $comment in the schema", v.name)
		}
		fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", v.name, defaultOf(v.byDefault), v.schema.accepts(), markdown(meaning))
		return nil
	}
	isInherited := slices.ContainsFunc(v.children, func(c *chartValue) bool { return c.comment == "" })
	if v.comment != "" && !isInherited {
		fmt.Fprintf(b, "| `%s` | | | %s |\n", v.name, markdown(meaning))
	}
	var mistakes []error
	for _, c := range v.children {
		mistakes = append(mistakes, c.write(b, meaning))
	}
	return errors.Join(mistakes...)
}

// markdown keeps the characters of a comment, and marks a value without effect.
func markdown(comment string) string {
	text := strings.NewReplacer(`\`, `\\`, "|", `\|`, "*", `\*`, "<", `\<`, "[", `\[`).Replace(comment)
	if rest, ok := strings.CutPrefix(text, withoutEffect); ok {
		return "**" + withoutEffect + "**" + rest
	}
	return text
}

func defaultOf(node *yaml.Node) string {
	if node == nil {
		return ""
	}
	return "`" + escape(oneLine(node)) + "`"
}

// oneLine returns YAML in flow style.
func oneLine(node *yaml.Node) string {
	var parts []string
	switch node.Kind {
	case yaml.MappingNode:
		for pair := range slices.Chunk(node.Content, 2) {
			parts = append(parts, oneLine(pair[0])+": "+oneLine(pair[1]))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case yaml.SequenceNode:
		for _, item := range node.Content {
			parts = append(parts, oneLine(item))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case yaml.AliasNode:
		return oneLine(node.Alias)
	default:
		if node.Style != 0 {
			return fmt.Sprintf("%q", node.Value)
		}
		return cmp.Or(node.Value, "null")
	}
}

// accepts says in a few words what a value may be.
func (s *schema) accepts() string {
	var words []string
	switch {
	case s.Description != "":
		return markdown(s.Description)
	case len(s.Enum) > 0:
		for _, choice := range s.Enum {
			words = append(words, code(cmp.Or(fmt.Sprint(choice), `""`)))
		}
		return strings.Join(words, ", ")
	case len(s.Properties) > 0:
		return "the keys `" + strings.Join(slices.Sorted(maps.Keys(s.Properties)), "`, `") + "`"
	}
	types, isList := s.Type.([]any)
	if !isList {
		types = []any{s.Type}
	}
	for _, t := range types {
		name, _ := t.(string)
		words = append(words, cmp.Or(map[string]string{"object": "map", "array": "list"}[name], name))
	}
	return strings.Join(words, " or ")
}
