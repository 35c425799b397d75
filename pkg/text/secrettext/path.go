package secrettext

import (
	"regexp"
	"strings"
	"sync"
)

// longWord matches the parts of a path that are long enough for a token.
var longWord = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`[\w-]{20,}`) })

// MaskPath replaces the long words that have a digit, in the path and the query of a URL. The key of a webhook has no
// other mark, so long IDs are replaced too.
func MaskPath(path string) string {
	return longWord().ReplaceAllStringFunc(path, func(word string) string {
		if strings.ContainsAny(word, "0123456789") {
			return Placeholder
		}
		return word
	})
}
