package catalog

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// NoEffect describes a setting that Dapr's driver has, and that ours accepts without following it.
type NoEffect struct {
	Setting string
	// Instead is a clause that says what our driver does.
	Instead string
	// Harmless are the values that ask for what our driver does anyway.
	Harmless []string
}

// WithoutEffect returns the settings that the type accepts and does not follow.
func (c *Component) WithoutEffect() []NoEffect {
	var found []NoEffect
	for _, group := range withoutEffect {
		if slices.ContainsFunc(strings.Fields(group.types), c.Matches) {
			found = append(found, group.settings...)
		}
	}
	return found
}

// Matches reports whether the pattern, in which * stands for any text, names the type.
func (c *Component) Matches(pattern string) bool {
	matches, _ := path.Match(pattern, c.Type) // a malformed pattern matches nothing
	return matches
}

// checkEffects returns a harmless mistake for each setting whose value the driver does not follow.
func (c *Component) checkEffects(declared *resource.Component) []*resource.Error {
	var mistakes []*resource.Error
	known := c.WithoutEffect()
	for i, item := range declared.Spec.Metadata {
		at := slices.IndexFunc(known, func(n NoEffect) bool { return sameSetting(n.Setting, item.Name) })
		if at < 0 || known[at].allows(item) {
			continue
		}
		mistake := mistakeAt(declared, fmt.Sprintf("spec.metadata[%d].name", i), "%s has no effect: %s", item.Name, known[at].Instead)
		mistake.Harmless = true
		mistakes = append(mistakes, mistake)
	}
	return mistakes
}

// allows reports whether the item is empty or has a harmless value. The value of a secret or a variable is not known here.
func (n NoEffect) allows(item resource.NameValuePair) bool {
	if item.Value == nil {
		return item.SecretKeyRef == nil && item.EnvRef == ""
	}
	value := strings.TrimSpace(string(*item.Value))
	return value == "" || slices.ContainsFunc(n.Harmless, func(harmless string) bool { return strings.EqualFold(harmless, value) })
}
