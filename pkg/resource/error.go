package resource

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// Error is one mistake in a resource file. Its text never contains a metadata
// value that could be a secret.
type Error struct {
	File string
	// Line counts from 1. It is 0 if the mistake concerns the whole file.
	Line int
	// Kind and Name identify the resource. They are empty if the document could not be
	// read that far, except that Kind is set for a document that may be a WorkflowAccessPolicy.
	Kind, Name string
	// Field is the path of the field, such as "spec.metadata[2].name". It is empty
	// if the mistake concerns the whole document.
	Field string
	// Message says what is wrong and how to fix it.
	Message string
	// Harmless is true for a warning: the resource can be used without fixing the mistake, such as
	// most unknown fields.
	Harmless bool
	// Meant is the path of the field, or the name of the setting, that a misspelled one stands for. It is empty
	// for other mistakes. "dapr lint" fails on a misspelled name even if it is harmless.
	Meant string
}

// Error returns "file:line: field: message", with escapes in the place of control characters.
func (e *Error) Error() string {
	var b strings.Builder
	b.WriteString(e.File)
	if e.Line > 0 {
		b.WriteString(":" + strconv.Itoa(e.Line))
	}
	b.WriteString(": ")
	if e.Field != "" {
		b.WriteString(e.Field + ": ")
	}
	b.WriteString(e.Message)
	if e.Kind == KindWorkflowAccessPolicy && !e.Harmless {
		b.WriteString(" (so an empty WorkflowAccessPolicy takes its place, which allows nothing)")
	}
	return printable.Line(b.String())
}

func fromYAML(file string, e *yamlfile.Error) *Error {
	return &Error{File: file, Line: e.Line, Field: e.Field, Message: e.Message}
}

// repeatedKeys returns the mistakes about keys that a mapping has twice.
func repeatedKeys(file string, doc yamlfile.Document) []*Error {
	var mistakes []*Error
	for i, w := range doc.Warnings {
		e := fromYAML(file, w)
		e.Harmless = !holds(e.Field, doc.Replaced[i], isProtection) && e.Field != "scopes"
		mistakes = append(mistakes, e)
	}
	return mistakes
}

func sortByLine(mistakes []*Error) {
	slices.SortStableFunc(mistakes, func(a, b *Error) int { return a.Line - b.Line })
}

// separate returns the errors and the warnings among the mistakes.
func separate(mistakes []*Error) (errs, warnings []*Error) {
	for _, e := range mistakes {
		if e.Harmless {
			warnings = append(warnings, e)
		} else {
			errs = append(errs, e)
		}
	}
	return errs, warnings
}

func join(mistakes []*Error) error {
	errs := make([]error, len(mistakes))
	for i, e := range mistakes {
		errs[i] = e
	}
	return errors.Join(errs...)
}
