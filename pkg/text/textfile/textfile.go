// Package textfile reads the text files that users write, in the forms in which editors and shells save them.
// Whoever parses such a file gets UTF-8 without a byte order mark, with "\n" at the end of each line.
package textfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// MaxSize is the size of the largest file that Read accepts, in bytes.
const MaxSize = 8 << 20

// ErrTooLarge is wrapped by the error for a file that is larger than MaxSize.
var ErrTooLarge = errors.New("the file is too large")

// EncodingError says that a file is no text in UTF-8, or in UTF-16 with a byte order mark.
type EncodingError struct {
	// Line is the first line that cannot be read, counted from 1.
	Line int
}

func (e *EncodingError) Error() string {
	return fmt.Sprintf("line %d is not text in UTF-8, or in UTF-16 with a byte order mark: save the file as UTF-8", e.Line)
}

// Read returns the decoded text of the file. Its errors name the file; see Cause.
func Read(path string) ([]byte, error) {
	data, err := ReadRaw(path)
	if err != nil {
		return nil, err
	}
	text, err := Decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// ReadRaw is Read without Decode, for a file that may be no text.
func ReadRaw(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := readLimited(file)
	if errors.Is(err, ErrTooLarge) {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return data, err
}

// Cause returns an error of Read without the path, for a message that names the file already.
func Cause(err error) error { return cmp.Or(errors.Unwrap(err), err) }

// ReadAll returns the decoded text of a stream, such as the standard input. It reads little more than MaxSize.
func ReadAll(r io.Reader) ([]byte, error) {
	data, err := readLimited(r)
	if err != nil {
		return nil, err
	}
	return Decode(data)
}

func readLimited(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, MaxSize+1))
	if len(data) > MaxSize {
		return nil, fmt.Errorf("%w: the limit is %d MiB; split it", ErrTooLarge, MaxSize>>20)
	}
	return data, err
}

// Decode returns the text in the data, which is UTF-8, or UTF-16 with a byte order mark. The error is an
// *EncodingError: any other encoding is refused, because a wrong guess would change a password without a word.
func Decode(data []byte) ([]byte, error) {
	decoded, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if err != nil {
		return nil, &EncodingError{Line: 1}
	}
	decoded = bytes.ReplaceAll(decoded, []byte("\r\n"), []byte("\n"))
	decoded = bytes.ReplaceAll(decoded, []byte("\r"), []byte("\n"))
	refused := "\x00" // UTF-32 and UTF-16 without a mark have it
	if !utf8.Valid(data) {
		refused += "\uFFFD" // it matches a byte that is not UTF-8, and what the decoder of UTF-16 could not read
	}
	if at := bytes.IndexAny(decoded, refused); at >= 0 {
		return nil, &EncodingError{Line: 1 + bytes.Count(decoded[:at], []byte("\n"))}
	}
	// Files that were joined with cat have a mark at the start of each part.
	text := make([]byte, 0, len(decoded))
	for line := range bytes.Lines(decoded) {
		text = append(text, bytes.TrimLeft(line, "\ufeff")...)
	}
	return text, nil
}
