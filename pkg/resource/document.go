package resource

import (
	"reflect"

	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// Document is a YAML file that is not a resource, such as a run file. It collects the
// mistakes in the file.
type Document struct{ decoder *decoder }

// Extended is a struct in a Document that has more fields than it declares.
type Extended interface {
	// MoreFields returns pointers to their values, by name. ReadDocument calls it before it decodes the struct.
	MoreFields() map[string]any
}

// ReadDocument decodes the first document into the struct that to points to, by the rules for
// resources. Errors use file as the name of the file.
func ReadDocument(file string, data []byte, to any) *Document {
	d := &decoder{
		header: &Header{Source: Source{File: file, Line: 1}, lines: make(map[string]int)},
		root:   reflect.TypeFor[struct{}](),
	}
	text, err := textfile.Decode(data)
	if err != nil {
		d.errs = []*Error{unreadable(file, err)}
	}
	docs := yamlfile.Documents(text)
	switch {
	case len(docs) == 0:
	case docs[0].Err != nil:
		d.errs = []*Error{fromYAML(file, docs[0].Err)}
	default:
		d.value(docs[0].Node, reflect.ValueOf(to).Elem(), "")
		d.errs = append(d.errs, repeatedKeys(file, docs[0])...)
	}
	if len(docs) > 1 {
		second := &Error{File: file, Harmless: true, Message: `a second document is ignored; move its content into the first one, or into a file of its own`}
		if docs[1].Node != nil {
			second.Line = docs[1].Node.Line
		} else {
			second.Line = docs[1].Err.Line
		}
		d.errs = append(d.errs, second)
	}
	return &Document{d}
}

// Problem reports a mistake in a field, such as "apps[0].appPort". It does nothing if the field
// already has a mistake.
func (d *Document) Problem(field, format string, args ...any) {
	d.decoder.problem(field, format, args...)
}

// Add reports mistakes that somebody else has found in a part of the document. err may join
// several errors.
func (d *Document) Add(field string, err error) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, err := range joined.Unwrap() {
			d.Add(field, err)
		}
	} else if err != nil {
		d.decoder.fail(d.decoder.header.At(field).Line, field, "%s", err)
	}
}

// Require reports a missing field. If the document has a typo of it, that becomes the error.
func (d *Document) Require(field string, present bool) { d.decoder.require(field, present) }

// OneOf reports a value that is not allowed. It ignores case and empty values.
func (d *Document) OneOf(field, value string, allowed ...string) {
	d.decoder.oneOf(field, value, allowed...)
}

// Err returns an error that joins an *Error for each mistake that is no warning, in the order of the
// lines.
func (d *Document) Err() error {
	errs, _ := d.mistakes()
	return join(errs)
}

// Warnings returns the harmless mistakes, in the order of the lines.
func (d *Document) Warnings() []*Error {
	_, warnings := d.mistakes()
	return warnings
}

func (d *Document) mistakes() (errs, warnings []*Error) {
	blameTypos(d.decoder.errs)
	sortByLine(d.decoder.errs)
	return separate(d.decoder.errs)
}
