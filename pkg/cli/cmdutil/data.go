package cmdutil

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// ReadData returns the value of the flag --data, or the content of the file that --data-file
// names. The file "-" is standard input. Text in a file is decoded; binary data stays as it is.
func ReadData(cmd *cobra.Command, in io.Reader, data, file string) ([]byte, error) {
	if cmd.Flags().Changed("data") && cmd.Flags().Changed("data-file") {
		return nil, FlagErrorf("--data and --data-file are both given: choose one")
	}
	switch file {
	case "":
		return []byte(data), nil
	case "-":
		content, err := io.ReadAll(in)
		if err == nil {
			content, err = decodeData(file, content)
		}
		if err != nil {
			return nil, fmt.Errorf("read standard input: %w", err)
		}
		return content, nil
	}
	content, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("--data-file: %w", err)
	}
	if content, err = decodeData(file, content); err != nil {
		return nil, fmt.Errorf("--data-file: %s: %w", file, err)
	}
	return content, nil
}

// decodeData returns text as UTF-8 without a byte order mark. Binary data and plain UTF-8 stay as they are.
func decodeData(file string, content []byte) ([]byte, error) {
	starts := func(prefix string) bool { return bytes.HasPrefix(content, []byte(prefix)) }
	if utf8.Valid(content) && !starts("\ufeff") && bytes.IndexByte(content, 0) < 0 {
		return content, nil
	}
	text, err := textfile.Decode(content)
	switch {
	case err != nil && json.Valid(content): // JSON in a code page, whose letters would arrive garbled
		return nil, err
	case err != nil:
		return content, nil //nolint:nilerr // it is binary data
	}
	// A few bytes of binary data can look like UTF-16, so text needs a second sign.
	named := slices.Contains([]string{".json", ".txt", ".csv", ".yaml", ".yml"}, strings.ToLower(filepath.Ext(file)))
	marked := starts("\xff\xfe") || starts("\xfe\xff")
	isJSON := json.Valid(text) && (marked || bytes.ContainsAny(text, `{["`))
	if named || isJSON || starts("\ufeff") || marked && bytes.HasSuffix(text, []byte("\n")) {
		return text, nil
	}
	return content, nil
}
