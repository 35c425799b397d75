package conversation

import (
	"encoding/json"
	"regexp"
	"strings"
	"sync"
)

// personal has the patterns of personal data, in the order in which they are looked for. The names
// are those of Dapr. A group with the name kept is the context before the data. No pattern matches a line feed.
var personal = sync.OnceValue(func() []pattern {
	all := []pattern{
		{name: "EMAIL_ADDRESS", needs: atLeast(1, "@"), text: `(?i)[a-z0-9._%+\-]+@[a-z0-9\-]+(\.[a-z0-9\-]+)*\.[a-z]{2,}`},
		{name: "SHA256_HEX", needs: inARow(64, hexDigits), text: `\b[0-9a-fA-F]{64}\b`},
		{name: "SHA1_HEX", needs: inARow(40, hexDigits), text: `\b[0-9a-fA-F]{40}\b`},
		{name: "MD5_HEX", needs: inARow(32, hexDigits), text: `\b[0-9a-fA-F]{32}\b`},
		{name: "MAC_ADDRESS", needs: atLeast(5, ":-"), text: `\b[0-9a-fA-F]{2}([:-][0-9a-fA-F]{2}){5}\b`},
		{name: "IP", needs: atLeast(4, digits), text: `\b(25[0-5]|2[0-4]\d|1?\d?\d)(\.(25[0-5]|2[0-4]\d|1?\d?\d)){3}\b`},
		{name: "IP", needs: atLeast(2, ":"), text: `(?i)\b([0-9a-f]{1,4}:){7}[0-9a-f]{1,4}\b|\b([0-9a-f]{1,4}:){1,6}(:[0-9a-f]{1,4}){1,6}\b`},
		{name: "IBAN", needs: inARow(2, digits), text: `\b[A-Z]{2}\d{2}( ?[A-Z0-9]{4}){3,7}( ?[A-Z0-9]{1,3})?\b|\bNO\d{2}( ?\d{4}){2} ?\d{3}\b`},
		{name: "ISBN", needs: atLeast(5, digits), text: `\b97[89][- ]?\d{1,5}[- ]?\d{1,7}[- ]?\d{1,6}[- ]?[\dX]\b|\b\d{1,2}-\d{2,7}-\d{2,6}-[\dX]\b`},
		{name: "CREDIT_CARD", needs: atLeast(15, digits), text: `\b(\d{4}[- ]?){3}\d{4}\b|\b3[47]\d{2}[- ]?\d{6}[- ]?\d{5}\b`},
		{name: "US_SSN", needs: atLeast(9, digits), text: `\b\d{3}-\d{2}-\d{4}\b`},
		{name: "PHONE_NUMBER", needs: atLeast(4, digits), text: `\+\d{1,3}[-. ]?\(?\d{1,4}\)?([-. ]?\d{2,4}){1,4}\b|\(\d{3}\) ?\d{3}[-. ]?\d{4}\b|\b\d{3}[-. ]?\d{3}[-. ]?\d{4}\b`},
		{name: "PO_BOX", needs: atLeast(1, digits), text: `(?i)\bp\.? ?o\.? box \d+\b`},
		{name: "STREET_ADDRESS", needs: atLeast(1, digits), text: `(?i)\b\d{1,5}( [a-z0-9.'\-]+){1,4} (street|st|avenue|ave|road|rd|boulevard|blvd|lane|ln|drive|dr|court|ct|square|sq|highway|hwy)\b\.?`},
		// Five digits alone are more often an amount or the number of an order.
		{name: "ZIP_CODE", needs: inARow(5, digits), text: `(?P<kept>(?i:\b(zip|zip code|postal code):? )|, [A-Z]{2} )\d{5}(-\d{4})?\b|\b\d{5}-\d{4}\b`},
	}
	for i := range all {
		all[i].regexp = regexp.MustCompile(all[i].text)
	}
	return all
})

type pattern struct {
	name, text string
	regexp     *regexp.Regexp
	// needs is true for each text with a match. It is far cheaper than the search, which most lines of prose are spared.
	needs func(text string) bool
}

const digits, hexDigits = "0123456789", "0123456789abcdefABCDEF"

// atLeast returns whether a text has n bytes from a set, and inARow whether they also follow each other.
func atLeast(n int, set string) func(string) bool { return counter(n, set, false) }

func inARow(n int, set string) func(string) bool { return counter(n, set, true) }

func counter(n int, set string, adjacent bool) func(string) bool {
	var inSet [256]bool
	for i := range len(set) {
		inSet[set[i]] = true
	}
	return func(text string) bool {
		count := 0
		for i := 0; i < len(text) && count < n; i++ {
			if inSet[text[i]] {
				count++
			} else if adjacent {
				count = 0
			}
		}
		return count == n
	}
}

// scrub replaces personal data with its kind, such as <EMAIL_ADDRESS>.
func scrub(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		for _, p := range personal() {
			if p.needs(line) {
				line = p.regexp.ReplaceAllString(line, "${kept}<"+p.name+">")
			}
		}
		out.WriteString(line)
	}
	return out.String()
}

// scrubJSON is scrub for JSON, which stays valid: a number that is personal data becomes a text.
func scrubJSON(text string) string {
	hidden := scrub(text)
	if hidden == text {
		return text
	}
	var value any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&value) != nil {
		return hidden
	}
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	if encoder.Encode(scrubValue(value)) != nil {
		return hidden
	}
	return strings.TrimSpace(out.String())
}

func scrubValue(value any) any {
	switch v := value.(type) {
	case string:
		return scrub(v)
	case json.Number:
		if hidden := scrub(v.String()); hidden != v.String() {
			return hidden
		}
	case []any:
		for i := range v {
			v[i] = scrubValue(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = scrubValue(v[key])
		}
	}
	return value
}
