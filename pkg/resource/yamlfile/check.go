package yamlfile

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

const (
	// maxDepth limits the nesting of lists and mappings.
	maxDepth = 100
	// maxKeys limits the keys of a mapping, because the library compares each with all others.
	maxKeys = 5000
	// maxCopies limits the values that the aliases of a file stand for. A text counts once more for
	// each bytesOfCopy.
	maxCopies   = 100_000
	bytesOfCopy = 64
)

// extent is the size of a node with its aliases replaced.
type extent struct{ values, depth int }

// checker checks the documents of one file.
type checker struct {
	copies int

	doc     Document
	before  int // lines before the document
	anchors map[*yaml.Node]extent
	path    []step
}

// step leads to a child of a list or a mapping.
type step struct {
	parent *yaml.Node
	index  int
}

func (c *checker) document(root *yaml.Node, before int) Document {
	c.doc, c.before, c.anchors, c.path = Document{Node: root}, before, make(map[*yaml.Node]extent), nil
	if _, err := c.visit(root); err != nil {
		return Document{Err: err}
	}
	return c.doc
}

var knownTags = []string{"!!str", "!!int", "!!float", "!!bool", "!!null", "!!map", "!!seq", "!!timestamp", "!!binary", "!!merge"}

// visit checks a node and its children, and corrects their lines.
func (c *checker) visit(n *yaml.Node) (extent, *Error) {
	n.Line += c.before
	size := extent{values: 1 + len(n.Value)/bytesOfCopy}
	if n.Kind == yaml.AliasNode {
		var complete bool
		if size, complete = c.anchors[n.Alias]; !complete {
			return size, &Error{Line: n.Line, Message: "an alias stands inside its own anchor"}
		}
		if c.copies += size.values; c.copies > maxCopies {
			return size, &Error{Line: n.Line, Message: fmt.Sprintf("the aliases of the file stand for too many values: the limit is %d", maxCopies)}
		}
	}
	switch {
	case len(c.path)+size.depth > maxDepth:
		return size, &Error{Line: n.Line, Message: fmt.Sprintf("lists and mappings are nested too deeply: the limit is %d levels", maxDepth)}
	case n.Kind == yaml.MappingNode && len(n.Content) > 2*maxKeys:
		return size, &Error{Line: n.Line, Message: fmt.Sprintf("the mapping has too many keys: the limit is %d", maxKeys)}
	case n.Style&yaml.TaggedStyle != 0 && !slices.Contains(knownTags, n.Tag) && c.doc.Err == nil:
		c.doc.Err = &Error{Line: n.Line, Field: c.field(), Message: `unknown tag; put a value that starts with "!" in quotes`}
	}
	for i, child := range n.Content {
		c.path = append(c.path, step{n, i})
		inner, err := c.visit(child)
		if err != nil {
			return size, err
		}
		c.path = c.path[:len(c.path)-1]
		size = extent{size.values + inner.values, max(size.depth, inner.depth+1)}
	}
	if n.Kind == yaml.MappingNode && len(n.Content) > 2 {
		c.dropRepeated(n)
	}
	if n.Anchor != "" {
		c.anchors[n] = size
	}
	return size, nil
}

// maxWarnings limits the warnings about one document.
const maxWarnings = 100

// dropRepeated keeps only the last of equal keys, as Dapr does.
func (c *checker) dropRepeated(n *yaml.Node) {
	last := make(map[string]int)
	for i := 0; i < len(n.Content); i += 2 {
		last[n.Content[i].Value] = i
	}
	if 2*len(last) == len(n.Content) {
		return
	}
	var kept []*yaml.Node
	for i := 0; i < len(n.Content); i += 2 {
		key, value, j := n.Content[i], n.Content[i+1], last[n.Content[i].Value]
		switch other := n.Content[j+1]; {
		case i == j || key.Kind != yaml.ScalarNode || key.Tag == "!!merge":
			kept = append(kept, key, value)
		case value.Kind == yaml.ScalarNode && other.Kind == yaml.ScalarNode && value.Value == other.Value:
		case len(c.doc.Warnings) < maxWarnings:
			hint := "remove one of the two"
			if len(c.path) == 0 {
				hint += `, or separate documents with a line "---"`
			}
			c.doc.Replaced = append(c.doc.Replaced, value)
			c.doc.Warnings = append(c.doc.Warnings, &Error{
				Line: n.Content[j].Line, Field: strings.TrimPrefix(c.field()+"."+key.Value, "."),
				Message: fmt.Sprintf("replaces the value at line %d; %s", key.Line, hint),
			})
		}
	}
	n.Content = kept
}

// field returns the path of the current node.
func (c *checker) field() string {
	var b strings.Builder
	for _, s := range c.path {
		if s.parent.Kind == yaml.SequenceNode {
			b.WriteString("[" + strconv.Itoa(s.index) + "]")
		} else {
			b.WriteString("." + s.parent.Content[s.index&^1].Value)
		}
	}
	return strings.TrimPrefix(b.String(), ".")
}
