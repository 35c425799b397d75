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
	hasUTF8Mark := bytes.HasPrefix(content, []byte("\ufeff"))
	if utf8.Valid(content) && !hasUTF8Mark && !bytes.Contains(content, []byte{0}) {
		return content, nil
	}
	named := slices.Contains([]string{".json", ".txt", ".csv", ".yaml", ".yml"}, strings.ToLower(filepath.Ext(file)))
	isWide := named && bytes.Contains(content, []byte{0})
	text, err := textfile.Decode(content)
	switch {
	case err != nil && (isWide || json.Valid(content)): // text in another encoding, which would arrive garbled
		return nil, err
	case err != nil:
		return content, nil //nolint:nilerr // it is binary data
	}
	// Binary data can begin like UTF-16, so text needs a second sign.
	if named || hasUTF8Mark || json.Valid(text) || bytes.HasSuffix(text, []byte("\n")) {
		return text, nil
	}
	return content, nil
}
