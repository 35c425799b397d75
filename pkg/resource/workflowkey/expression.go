package workflowkey

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"cel.dev/cel-go/cel"

	"github.com/hyperdapr/dapr/pkg/text/celexpr"
)

var input = celexpr.NewVariable("input", cel.DynType, "input")

// Expression derives keys from the inputs of a workflow. It is safe for concurrent use.
type Expression struct {
	text  string
	value *celexpr.Value
}

// Compile reads a CEL expression over the variable "input". The error says what is wrong with it.
func Compile(text string) (Expression, error) {
	value, err := input.CompileText(text)
	return Expression{text, value}, err
}

// Key returns the key for a serialized input, which is "" if the expression gives null or an empty string. The error
// names the expression and never quotes the input, so it may be shown to operators.
func (e Expression) Key(ctx context.Context, serialized string) (string, error) {
	key, err := e.evaluate(ctx, serialized)
	if err != nil {
		return "", fmt.Errorf("key %.200q: %w", e.text, err)
	}
	return key, nil
}

func (e Expression) evaluate(ctx context.Context, serialized string) (string, error) {
	document := json.RawMessage(serialized)
	if !json.Valid(document) {
		return "", errors.New("the input is missing or is not JSON")
	}
	at := func(path ...string) json.RawMessage { return field(document, path) }
	value, err := e.value.JSON(ctx, at)
	switch {
	case errors.Is(err, celexpr.ErrNoField):
		if name := e.value.MissingField(at, err); name != "" {
			return "", fmt.Errorf("the input lacks the field %.200q: correct the expression, or test an optional field with has()", name)
		}
		return "", errors.New(`the input lacks a field whose name the expression computes: test an optional field with "in"`)
	case errors.Is(err, celexpr.ErrTooCostly), errors.Is(err, celexpr.ErrInterrupted):
		return "", errors.Unwrap(err) // Key adds the expression.
	case err != nil: // The other errors of CEL can quote the input.
		return "", errors.New("the expression fails on the input: check the types of the fields that it reads")
	case string(value) == "null" || string(value) == `""`:
		return "", nil
	}
	key, err := celexpr.TextOf(value)
	if err != nil {
		return "", errors.New("the expression gives neither a string of valid UTF-8 nor a whole number: select another field, or convert it with string()")
	}
	if err := Check(key); err != nil {
		return "", err
	}
	return key, nil
}

// Check returns an error if a key is too long.
func Check(key string) error {
	if len(key) > MaxBytes {
		return fmt.Errorf("the key has %d bytes, and the limit is %d: use a shorter one", len(key), MaxBytes)
	}
	return nil
}

// field returns the value at a path in a JSON document, or nil.
func field(document json.RawMessage, path []string) json.RawMessage {
	for _, name := range path {
		var fields map[string]json.RawMessage
		_ = json.Unmarshal(document, &fields) // Only objects have fields.
		document = fields[name]
	}
	return document
}
