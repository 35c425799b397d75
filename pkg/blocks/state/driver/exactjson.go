package driver

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"
)

// This file tells whether a JSON value survives in a database that decodes it.

// maxDepth is how deep objects and arrays may be nested. MongoDB allows 100 levels for a whole
// document, and Cosmos DB 128.
const maxDepth = 90

// DecodableJSON reports whether a document database can take the text in decoded form. It cannot if the
// text is no JSON, is nested too deeply, has NUL in a string, or has a number beyond the range of float64.
// exact reports whether the decoded form also keeps every digit and character, if numbers are float64.
func DecodableJSON(text []byte) (decodable, exact bool) {
	if !json.Valid(text) {
		return false, false
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	exact = true
	for depth := 0; depth <= maxDepth; {
		token, err := decoder.Token()
		if err != nil {
			return errors.Is(err, io.EOF), exact
		}
		switch token := token.(type) {
		case json.Delim:
			if token == '{' || token == '[' {
				depth++
			} else {
				depth--
			}
		case string:
			if strings.ContainsRune(token, 0) {
				return false, false
			}
			// The decoder replaces invalid UTF-8 and halves of surrogate pairs.
			exact = exact && !strings.ContainsRune(token, utf8.RuneError)
		case json.Number:
			f, err := token.Float64()
			if err != nil {
				return false, false
			}
			exact = exact && digits(string(token)) == digits(strconv.FormatFloat(f, 'e', -1, 64))
		}
	}
	return false, false
}

// digits returns the significant digits of a number.
func digits(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}
