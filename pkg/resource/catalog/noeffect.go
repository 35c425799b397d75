package catalog

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// NoEffect describes a setting that Dapr's driver has, and that ours does not follow.
type NoEffect struct {
	Setting string
	// Instead is a clause that says what our driver does.
	Instead string
	// Harmless are the values that ask for what our driver does anyway.
	Harmless []string
	// Remedy tells the user what to do. Only a setting that protects data has one, and it is an error instead of a warning.
	Remedy string
}

// WithoutEffect returns the settings that the type does not follow.
func (c *Component) WithoutEffect() []NoEffect {
	var found []NoEffect
	for _, group := range withoutEffect {
		if slices.ContainsFunc(strings.Fields(group.types), c.Matches) {
			found = append(found, group.settings...)
		}
	}
	return found
}

// CheckProtections returns an error if one of a component's settings protects data, and the driver of the type does not
// follow it. The error names the setting and the remedy.
func CheckProtections(typ string, settings map[string]string) error {
	return refusal(typ, (&Component{Type: Canonical(typ)}).WithoutEffect(), settings)
}

// CheckSubscription is CheckProtections for the metadata of a subscription to a broker of the type.
func CheckSubscription(typ string, metadata map[string]string) error {
	return refusal(typ, (&Component{Type: Canonical(typ) + subscriptions}).WithoutEffect(), metadata)
}

func refusal(typ string, rows []NoEffect, settings map[string]string) error {
	for _, row := range rows {
		for name, value := range settings {
			if row.Remedy != "" && sameSetting(row.Setting, name) && !row.allowsValue(value) {
				return errors.New(row.refusal(typ))
			}
		}
	}
	return nil
}

func (n NoEffect) refusal(typ string) string {
	return fmt.Sprintf("%s does not implement %s: %s; %s", typ, n.Setting, n.Instead, n.Remedy)
}

// Matches reports whether the pattern, in which * stands for any text, names the type.
func (c *Component) Matches(pattern string) bool {
	matches, _ := path.Match(pattern, c.Type) // a malformed pattern matches nothing
	return matches
}

// checkEffects returns a mistake for each setting whose value the driver does not follow. It is harmless, unless the
// setting protects data and its value is known.
func (c *Component) checkEffects(declared *resource.Component) []*resource.Error {
	var mistakes []*resource.Error
	known := c.WithoutEffect()
	for i, item := range declared.Spec.Metadata {
		at := slices.IndexFunc(known, func(n NoEffect) bool { return sameSetting(n.Setting, item.Name) })
		if at < 0 || known[at].allows(item) {
			continue
		}
		mistake := mistakeAt(declared, fmt.Sprintf("spec.metadata[%d].name", i), "%s has no effect: %s", item.Name, known[at].Instead)
		mistake.Harmless = known[at].Remedy == "" || item.Value == nil || item.SecretKeyRef != nil
		if known[at].Remedy != "" {
			mistake.Message = known[at].refusal(declared.Spec.Type)
		}
		mistakes = append(mistakes, mistake)
	}
	return mistakes
}

// allows reports whether the item is empty or has a harmless value. The value of a secret or a variable is not known here.
func (n NoEffect) allows(item resource.NameValuePair) bool {
	if item.Value == nil {
		return item.SecretKeyRef == nil && item.EnvRef == ""
	}
	return n.allowsValue(string(*item.Value))
}

func (n NoEffect) allowsValue(value string) bool {
	value = strings.TrimSpace(value)
	return value == "" || slices.ContainsFunc(n.Harmless, func(harmless string) bool { return strings.EqualFold(harmless, value) })
}
