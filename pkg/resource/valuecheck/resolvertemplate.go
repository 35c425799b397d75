package valuecheck

import (
	"regexp"
	"strings"
)

// ResolverTemplate returns the Kubernetes resolver's template without spaces in its fields. ok is false if it uses more than
// {{.ID}}, {{.Namespace}} and {{.Port}}.
func ResolverTemplate(text string) (plain string, ok bool) {
	field := regexp.MustCompile(`{{\s*\.(ID|Namespace|Port)\s*}}`)
	return field.ReplaceAllString(text, "{{.$1}}"), !strings.Contains(field.ReplaceAllString(text, ""), "{{")
}
