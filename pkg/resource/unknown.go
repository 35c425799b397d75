package resource

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"

	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
)

// unknown reports an unknown field of the mapping at the path. It is a warning, unless ignoring it would
// allow more than the user has meant, or misdirect events. If it stands for a required field, require turns it into an error.
func (d *decoder) unknown(p pair, path string, known []string, set map[string]bool) {
	if len(d.errs) > maxMistakes {
		return
	}
	name := p.key.Value
	field := child(path, name)
	likely, nearMiss := yamlfile.Likely(name, known)
	inConfiguration := d.root == reflect.TypeFor[Configuration]()
	lost := d.lossOf(p, field, likely)
	inRetries := strings.HasPrefix(path, retryEntries)
	hint := fmt.Sprintf("; did you mean %s?", likely)
	if likely == "" {
		hint = d.hintWithoutTypo(path, name, known, lost)
	}
	d.fail(p.key.Line, field, "unknown field%s", hint)
	if len(d.errs) > maxMistakes {
		return
	}
	e := d.errs[len(d.errs)-1]
	losesProtection := lost.place || lost.rules || lost.scopes || restrictsAccess(field)
	e.Harmless = !losesProtection && !lost.limit && !misdirects(path, p.value, set)
	if lost.scopes {
		e.Meant = "scopes"
	}
	if inRetries && (p.value.ShortTag() == "!!null" || likely == "name") { // In {name: charge, refund}, refund is a field.
		e.Meant = child(path, "name")
	}
	if !nearMiss || set[likely] {
		return
	}
	e.Meant = child(path, likely)
	selectsApps := !inConfiguration && holds(e.Meant, p.value, isSelector)
	protects := restrictsAccess(e.Meant+"[") || holds(e.Meant, p.value, isProtection) || holds(e.Meant, p.value, isGuard)
	if selectsApps || protects {
		e.Harmless = false
	}
}

// loss says what ignoring an unknown field would lose: a section on access in the wrong place, rules, scopes or a limit.
type loss struct{ place, rules, scopes, limit bool }

// lossOf takes the path of an unknown field, and the known name that it resembles, or "".
func (d *decoder) lossOf(p pair, field, likely string) loss {
	name := p.key.Value
	if d.root != reflect.TypeFor[Configuration]() {
		return loss{scopes: likely == "" && isScopes(name, p.value) && d.lacksScopes()}
	}
	return loss{
		place: restrictsAccess("spec." + name + "."),
		rules: holds(field, p.value, isAccessField),
		limit: likely == "maxRunning" || holds(field, p.value, isMaxRunning),
	}
}

// hintWithoutTypo returns the advice for an unknown field that resembles no known one, or "".
func (d *decoder) hintWithoutTypo(path, name string, known []string, lost loss) string {
	_, isTopLevel := fieldsOf(d.root)[name]
	switch {
	case lost.scopes:
		return "; did you mean the top-level scopes, beside spec?"
	case isTopLevel:
		return fmt.Sprintf("; did you mean the top-level %s, beside spec?", name)
	case lost.place:
		return "; it restricts access only directly below spec, so correct its indentation"
	case lost.limit:
		return "; " + maxRunningPlace
	case restrictsAccess(child(path, name)):
		return " in a section that restricts access; known are " + strings.Join(known, ", ")
	case lost.rules:
		return "; it has rules of access, so correct its name or its indentation"
	case strings.HasPrefix(path, retryEntries):
		return "; known are " + strings.Join(known, ", ")
	}
	return ""
}

// typosOf returns the typos that stand for the field, for a section above it, or for a field below it.
func (d *decoder) typosOf(field string) []*Error {
	within := func(inner, outer string) bool {
		return inner == outer || strings.HasPrefix(inner, outer+".") || strings.HasPrefix(inner, outer+"[")
	}
	var typos []*Error
	for _, e := range d.errs {
		if e.Meant != "" && (within(field, e.Meant) || within(e.Meant, field)) {
			typos = append(typos, e)
		}
	}
	return typos
}

// blameTypos turns the typos of a document that cannot be used into errors, because they may be the cause.
func blameTypos(mistakes []*Error) {
	if !slices.ContainsFunc(mistakes, func(e *Error) bool { return !e.Harmless }) {
		return
	}
	for _, e := range mistakes {
		e.Harmless = e.Harmless && e.Meant == ""
	}
}

// restrictsAccess reports whether a field is inside a section that says who may do what. A Configuration,
// a WorkflowAccessPolicy and an MCPServer have such sections.
func restrictsAccess(field string) bool {
	sections := []string{
		"spec.accessControl.", "spec.api.", "spec.components.", "spec.secrets.", "spec.mtls.tokenValidators[", "spec.rules[",
		"spec.middleware.before", "spec.middleware.after",
	}
	return slices.ContainsFunc(sections, func(section string) bool {
		return len(field) >= len(section) && strings.EqualFold(field[:len(section)], section)
	})
}

// holds reports whether is accepts a field with its value, or a field within that value.
func holds(field string, n *yaml.Node, is func(field string, n *yaml.Node) bool) bool {
	switch n = followAlias(n); {
	case is(field, n):
		return true
	case n.Kind == yaml.MappingNode:
		return slices.ContainsFunc(pairs(n), func(p pair) bool { return holds(child(field, p.key.Value), p.value, is) })
	case n.Kind == yaml.SequenceNode:
		return slices.ContainsFunc(n.Content, func(item *yaml.Node) bool { return holds(field+"[]", item, is) })
	}
	return false
}

// isProtection accepts a section that restricts access, and the name of a setting that Protects.
func isProtection(field string, n *yaml.Node) bool {
	namesSetting := strings.HasPrefix(field, "spec.metadata[") && strings.HasSuffix(field, "].name")
	return restrictsAccess(field+".") || namesSetting && Protects(n.Value)
}

// accessFields are the names that a Configuration has only in the sections that restrict access.
var accessFields = []string{
	"accessControl", "policies", "defaultAction", "appId", "operations", "allowed", "denied", "deny",
	"storeName", "defaultAccess", "allowedSecrets", "deniedSecrets",
}

// isAccessField accepts the fields of accessFields, wherever they are.
func isAccessField(field string, _ *yaml.Node) bool {
	name := field[strings.LastIndex(field, ".")+1:]
	return slices.ContainsFunc(accessFields, func(known string) bool { return strings.EqualFold(known, name) })
}

// isScopes reports whether a field has a value, and the name scopes or a typo of it.
func isScopes(name string, value *yaml.Node) bool {
	_, nearMiss := yamlfile.Likely(name, []string{"scopes"})
	value = followAlias(value)
	return nearMiss && (value.Value != "" || len(value.Content) > 0)
}

// lacksScopes reports whether the document is a resource without scopes at its top level.
func (d *decoder) lacksScopes() bool {
	return d.document != nil && !slices.ContainsFunc(pairs(followAlias(d.document)), func(p pair) bool { return isScopes(p.key.Value, p.value) })
}

// isSelector accepts the fields that keep a resource from other apps.
func isSelector(field string, n *yaml.Node) bool {
	return n.Value != "" && (field == "scopes" || field == "scopes[]" || field == "metadata.namespace")
}

// guards matches the single fields that restrict access or encrypt. A middleware can be an access check.
var guards = sync.OnceValue(func() *regexp.Regexp {
	const (
		configuration = `spec\.(mtls\.enabled|tracing\.otel\.isSecure|wasm\.strictSandbox|(app)?httpPipeline\.handlers\[\d*\]\.(name|type))`
		endpoint      = `spec\.clientTLS\.(rootCA|certificate|privateKey)(\..*)?`
		runFile       = `(common|apps\[\d*\])\.(appSSL|unixDomainSocket|env\.(DAPR|APP)_API_TOKEN)`
	)
	return regexp.MustCompile(`(?i)^(` + configuration + `|` + endpoint + `|` + runFile + `)$`)
})

// isGuard accepts a field of guards that is turned on.
func isGuard(field string, n *yaml.Node) bool {
	on := n.Value != "" && !strings.EqualFold(n.Value, "false")
	return on && guards().MatchString(field)
}
