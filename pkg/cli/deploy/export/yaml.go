package export

import (
	"bytes"

	"go.yaml.in/yaml/v3"
)

// marshal returns a tree as YAML in which every string stays one.
func marshal(content tree) ([]byte, error) {
	var root yaml.Node
	if err := root.Encode(content); err != nil {
		return nil, err
	}
	quoteMergeKeys(&root)
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	encoder.CompactSeqIndent()
	if err := encoder.Encode(&root); err != nil {
		return nil, err
	}
	err := encoder.Close()
	return text.Bytes(), err
}

// quoteMergeKeys quotes the string <<, which the library writes as YAML's merge key.
func quoteMergeKeys(node *yaml.Node) {
	if node.Value == "<<" {
		node.Tag = "!!str"
		node.Style = yaml.DoubleQuotedStyle
	}
	for _, child := range node.Content {
		quoteMergeKeys(child)
	}
}
