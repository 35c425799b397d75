package resolvernames

import (
	"regexp"
	"strings"
)

// Template returns the Kubernetes resolver's template without spaces in its fields. ok is false if it uses more than
// {{.ID}}, {{.Namespace}} and {{.Port}}.
func Template(text string) (plain string, ok bool) {
	field := regexp.MustCompile(`{{\s*\.(ID|Namespace|Port)\s*}}`)
	return field.ReplaceAllString(text, "{{.$1}}"), !strings.Contains(field.ReplaceAllString(text, ""), "{{")
}
