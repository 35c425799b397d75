package mocks

import (
	"bytes"
	"encoding/json"
	"fmt"

	"go.yaml.in/yaml/v3"

	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// ReadAnswers reads a file with a list of answers, in YAML or JSON.
func ReadAnswers(path string) (all []Answer, _ error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	return parseAnswers(path, text)
}

func parseAnswers(path string, text []byte) (all []Answer, _ error) {
	for _, document := range yamlfile.Documents(text) {
		if document.Err != nil {
			return nil, fmt.Errorf("%s: %w", path, document.Err)
		}
		list := document.Node
		if list.Kind == yaml.DocumentNode {
			list = list.Content[0]
		}
		if list.Kind != yaml.SequenceNode && list.Tag != "!!null" {
			return nil, fmt.Errorf(`%s:%d: want a list of answers, such as "- {mock: assistant, body: Hello}"`, path, list.Line)
		}
		for _, item := range list.Content {
			a, err := decodeAnswer(item)
			a.source = fmt.Sprintf("%s:%d", path, item.Line)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", a.source, err)
			}
			all = append(all, a)
		}
	}
	if len(all) == 0 { // the test would call the real servers that the file was meant to mock
		return nil, fmt.Errorf("%s has no answers", path)
	}
	return all, nil
}

// decodeAnswer goes through JSON, so that a file means the same as the body of a request.
func decodeAnswer(item *yaml.Node) (a Answer, _ error) {
	keepText(item)
	var value any
	if err := item.Decode(&value); err != nil {
		return a, err
	}
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return a, err
	}
	decoder := json.NewDecoder(&b)
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&a); err != nil {
		return a, err
	}
	if a.Mock == "" {
		return a, invalid(`the answer lacks the field "mock"`)
	}
	return a, nil
}

// keepText makes strings of dates and of keys, which JSON has in no other form.
func keepText(n *yaml.Node) {
	for i, child := range n.Content {
		isKey := n.Kind == yaml.MappingNode && i%2 == 0 && child.Kind == yaml.ScalarNode && child.Tag != "!!merge"
		if isKey || child.Tag == "!!timestamp" {
			child.Tag = "!!str"
		}
		keepText(child)
	}
}
