package printable

import (
	"fmt"
	"io"
	"strings"
)

// Lines is text whose line breaks are meant. Sprintf keeps them.
type Lines string

// Multiline is implemented by errors whose messages have line breaks that are meant. Error keeps them.
type Multiline interface {
	error
	// Multiline only marks the type.
	Multiline()
}

// KeepLines returns err as a Multiline error if its message has several lines. It is for the errors of
// libraries and servers that lay out their messages.
func KeepLines(err error) error {
	if err == nil || !strings.Contains(err.Error(), "\n") {
		return err
	}
	return multilineError{err}
}

type multilineError struct{ error }

func (multilineError) Multiline()      {}
func (e multilineError) Unwrap() error { return e.error }

// Sprintf is like fmt.Sprintf, but the arguments cannot control a terminal or add lines. An error is shown
// as by Error, Lines as by Text, and all others as by Line. The verbs %T and %p, and * as a width, do not work.
func Sprintf(format string, args ...any) string {
	safe := make([]any, len(args))
	for i, value := range args {
		safe[i] = argument{value}
	}
	return Text(fmt.Sprintf(format, safe...))
}

type argument struct{ value any }

// Format implements fmt.Formatter.
func (a argument) Format(f fmt.State, verb rune) {
	text := fmt.Sprintf(fmt.FormatString(f, verb), a.value)
	if err, ok := a.value.(error); ok {
		text = message(text, err)
	} else if _, ok := a.value.(Lines); !ok {
		text = Line(text)
	}
	_, _ = io.WriteString(f, text) // f is a buffer
}

// Error returns the message of err as Line does, but keeps the line breaks of a Multiline error, and one
// that follows the message of a wrapped error. So each error of errors.Join has one line.
func Error(err error) string { return message(err.Error(), err) }

// message escapes text, which is the message of err.
func message(text string, err error) string {
	var causes []error
	switch e := err.(type) { //nolint:errorlint // each level of the tree is handled separately
	case Multiline:
		return Text(text)
	case interface{ Unwrap() error }:
		causes = []error{e.Unwrap()}
	case interface{ Unwrap() []error }:
		causes = e.Unwrap()
	}
	var b strings.Builder
	for _, cause := range causes {
		if cause == nil {
			continue
		}
		inner := cause.Error()
		before, after, found := strings.Cut(text, inner)
		if !found {
			continue
		}
		b.WriteString(Line(before) + message(inner, cause))
		if text, found = strings.CutPrefix(after, "\n"); found {
			b.WriteByte('\n')
		}
	}
	return b.String() + Line(text)
}
