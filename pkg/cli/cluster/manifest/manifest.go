// Package manifest reads Kubernetes manifests and changes the pods in them. Unchanged
// documents are written exactly as they were read. Changed documents keep their
// comments and the order of their keys.
package manifest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
	sigsyaml "sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
)

// Document is one document of a manifest.
type Document struct {
	// Source is where the document was read, such as "node.yaml, document 2".
	Source string

	text    []byte
	tree    *yaml.Node // nil until something is changed
	objects []*Object
}

// separator is the line between two documents. Content may follow on the same line.
var separator = regexp.MustCompile(`(?m)^---(?:[ \t]+(.*))?\r?$\n?`)

// Parse reads the documents of a YAML or JSON manifest. source is used in errors.
func Parse(source string, text []byte) ([]*Document, error) {
	var docs []*Document
	for i, part := range split(text) {
		d := &Document{Source: source, text: part}
		if i > 0 {
			d.Source = fmt.Sprintf("%s, document %d", source, i+1)
		}
		if err := d.parse(); err != nil {
			return nil, fmt.Errorf("%s: %w", d.Source, err)
		}
		docs = append(docs, d)
	}
	return docs, nil
}

// split returns the text of each document that is not blank.
func split(text []byte) [][]byte {
	var parts [][]byte
	start := 0
	head := ""
	end := func(at int) {
		part := text[start:at]
		if head != "" {
			part = append([]byte(head+"\n"), part...)
		}
		if len(bytes.TrimSpace(part)) > 0 {
			parts = append(parts, part)
		}
	}
	for _, m := range separator.FindAllSubmatchIndex(text, -1) {
		end(m[0])
		start, head = m[1], ""
		if m[2] >= 0 {
			head = strings.TrimSpace(string(text[m[2]:m[3]]))
		}
	}
	end(len(text))
	return parts
}

func (d *Document) parse() error {
	docs := yamlfile.Documents(d.text)
	if len(docs) == 0 { // only comments or directives
		return nil
	}
	if docs[0].Node == nil { // an unknown tag is passed on
		return docs[0].Err
	}
	text, err := sigsyaml.YAMLToJSON(d.text)
	if err != nil {
		return err
	}
	var value any
	if err := json.Unmarshal(text, &value); err != nil {
		return err
	}
	d.find(value, nil)
	return nil
}

// find collects the objects in a value: the value itself, or the items of a list.
func (d *Document) find(value any, path []string) {
	m, ok := value.(map[string]any)
	if !ok {
		return
	}
	o := &Object{doc: d, path: path, value: m}
	items, isList := m["items"].([]any)
	if isList && strings.HasSuffix(o.Kind(), "List") {
		for i, item := range items {
			d.find(item, append(path[:len(path):len(path)], "items", strconv.Itoa(i)))
		}
		return
	}
	d.objects = append(d.objects, o)
}

// Objects returns the Kubernetes objects in the document.
func (d *Document) Objects() []*Object { return d.objects }

// change returns the document's YAML tree. From now on Text writes the tree.
func (d *Document) change() (*yaml.Node, error) {
	if d.tree == nil {
		var root yaml.Node
		if err := yaml.Unmarshal(d.text, &root); err != nil {
			return nil, fmt.Errorf("%s: %w", d.Source, err)
		}
		d.tree = &root
	}
	return d.tree.Content[0], nil
}

// Text returns the current document, without a separator.
func (d *Document) Text() ([]byte, error) {
	text := d.text
	if d.tree != nil {
		var b bytes.Buffer
		enc := yaml.NewEncoder(&b)
		enc.SetIndent(2)
		if isCompact(d.text) {
			enc.CompactSeqIndent()
		}
		if err := enc.Encode(d.tree); err != nil {
			return nil, fmt.Errorf("%s: %w", d.Source, err)
		}
		text = b.Bytes()
	}
	if !bytes.HasSuffix(text, []byte("\n")) {
		text = append(text[:len(text):len(text)], '\n')
	}
	return text, nil
}

// isCompact reports whether list items are not indented below their key, which is
// kubectl's style. The first list decides.
func isCompact(text []byte) bool {
	column := -1 // of the previous line's key
	for line := range strings.Lines(string(text)) {
		line = strings.TrimRight(line, " \r\n")
		at := len(line) - len(strings.TrimLeft(line, " "))
		isItem := strings.HasPrefix(line[at:], "- ")
		switch {
		case line == "" || line[at] == '#':
			continue
		case isItem && column >= 0:
			return at == column
		}
		column = -1
		if key, _, _ := strings.Cut(line, " #"); strings.HasSuffix(strings.TrimRight(key, " "), ":") {
			column = len(line) - len(strings.TrimLeft(line, " -"))
		}
	}
	return true
}

// Join writes documents into one manifest.
func Join(docs []*Document) ([]byte, error) {
	var b bytes.Buffer
	for i, d := range docs {
		if i > 0 {
			b.WriteString("---\n")
		}
		text, err := d.Text()
		if err != nil {
			return nil, err
		}
		b.Write(text)
	}
	return b.Bytes(), nil
}
