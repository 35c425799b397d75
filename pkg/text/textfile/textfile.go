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

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

// MaxSize is the size of the largest file that Read accepts, in bytes.
const MaxSize = 8 << 20

// ErrTooLarge is wrapped by the error for a file that is larger than MaxSize.
var ErrTooLarge = errors.New("the file is too large")

// EncodingError says that a file is no text in UTF-8, UTF-16 or UTF-32.
type EncodingError struct {
	// Line is the first line that cannot be read, counted from 1.
	Line int
}

func (e *EncodingError) Error() string {
	return fmt.Sprintf("line %d is not text in UTF-8 or UTF-16: save the file as UTF-8", e.Line)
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

// Decode returns the text in the data. The error is an *EncodingError: a code page such as Windows-1252 is
// refused, because a wrong guess would change a password without a word.
func Decode(data []byte) ([]byte, error) {
	if wide := wideEncoding(data); wide != nil {
		decoded, err := wide.NewDecoder().Bytes(data)
		if err != nil {
			return nil, &EncodingError{Line: 1}
		}
		// The decoder puts U+FFFD in the place of what it cannot read.
		if at := bytes.IndexRune(decoded, utf8.RuneError); at >= 0 {
			return nil, errorAt(decoded, at)
		}
		data = decoded
	}
	data = bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))
	data = bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
	for at := 0; at < len(data); {
		r, size := utf8.DecodeRune(data[at:])
		if r == 0 || r == utf8.RuneError && size == 1 {
			return nil, errorAt(data, at)
		}
		at += size
	}
	// Files that were joined with cat have a mark at the start of each part.
	text := make([]byte, 0, len(data))
	for line := range bytes.Lines(data) {
		text = append(text, bytes.TrimLeft(line, "\ufeff")...)
	}
	return text, nil
}

func errorAt(text []byte, offset int) error {
	return &EncodingError{Line: 1 + bytes.Count(text[:offset], []byte("\n"))}
}

// wideEncoding returns the encoding of data in UTF-16 or UTF-32, or else nil. Without a byte order mark it takes the
// first character for ASCII, as YAML does.
func wideEncoding(data []byte) encoding.Encoding {
	starts := func(prefix string) bool { return bytes.HasPrefix(data, []byte(prefix)) }
	switch {
	case len(data) < 2:
		return nil
	case starts("\x00\x00\xfe\xff"), starts("\x00\x00\x00"):
		return utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM)
	case starts("\xff\xfe\x00\x00"), bytes.HasPrefix(data[1:], []byte("\x00\x00\x00")):
		return utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM)
	case starts("\xfe\xff"), data[0] == 0:
		return unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	case starts("\xff\xfe"), data[1] == 0:
		return unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	}
	return nil
}
