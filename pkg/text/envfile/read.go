package envfile

import (
	"bytes"
	"fmt"
	"regexp"

	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

var commentLine = regexp.MustCompile(`(?m)^[ \t]*#[^\r\n]*`)

// Read returns the decoded text of a file, as textfile.Read does. Lines with only a comment may be in
// a code page such as Windows-1252, because no value depends on them.
func Read(path string) (string, error) {
	data, err := textfile.ReadRaw(path)
	if err != nil {
		return "", err
	}
	if bytes.IndexByte(data, 0) < 0 { // it is not UTF-16
		data = commentLine.ReplaceAllFunc(data, func(line []byte) []byte { return bytes.ToValidUTF8(line, []byte("?")) })
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return string(text), nil
}
