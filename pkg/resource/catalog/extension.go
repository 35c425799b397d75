package catalog

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// Place says where users write an Extension.
type Place int

// The places of extensions.
const (
	// InField is a field of a resource. Its name is a path, in which [] stands for each item of a list.
	InField Place = iota
	// InSetting is a name in a component's spec.metadata.
	InSetting
	// InType is the type of a component.
	InType
	// InSubscription is a key in the metadata of a subscription.
	InSubscription
	// InRequest is a key in the metadata or the data of a request. No resource shows it.
	InRequest
)

// Extension describes a feature that Dapr 1.19 does not have. Its texts are Markdown.
type Extension struct {
	// Feature is a short name, and Link its page, relative to the directory docs.
	Feature, Link string
	Place         Place
	// Of is the kind of resource for InField, and the types for InSetting, separated by spaces. A * stands for any text.
	Of    string
	Names []string
	// Harmless are the values that ask for what Dapr does anyway.
	Harmless []string
	// InDapr says in whole sentences what happens under Dapr.
	InDapr string
	// Remedy is a clause that tells the user what to do before a return. It is empty if nothing is lost.
	Remedy string
}

// Extensions returns all that users can write here, but not for Dapr. Do not change the list.
func Extensions() []Extension { return extensions }

// Covers reports whether the extension has a name in a place. of is the kind of the resource or the type of the
// component. A field also covers those below it.
func (e Extension) Covers(place Place, of, name string) bool {
	if e.Place != place || !e.appliesTo(of) {
		return false
	}
	return slices.ContainsFunc(e.Names, func(own string) bool {
		isBelow := strings.HasPrefix(name, own+".") || strings.HasPrefix(name, own+"[]")
		isInField := place == InField && isBelow
		return strings.EqualFold(own, name) || isInField
	})
}

func (e Extension) appliesTo(of string) bool {
	if e.Place == InSetting {
		return slices.ContainsFunc(strings.Fields(e.Of), (&Component{Type: Canonical(of)}).Matches)
	}
	return e.Of == "" || e.Of == of
}

// LackingInDapr returns a sentence for each extension that a resource uses. object is its decoded JSON: it is not
// parsed as a sidecar would, so that a mistake elsewhere in it hides nothing.
func LackingInDapr(object map[string]any) (losses []string) {
	for _, e := range extensions {
		for _, name := range e.Names {
			if e.Remedy != "" && slices.ContainsFunc(e.valuesIn(object, name), e.differsFromDapr) {
				shown := strings.TrimPrefix(name, inRule)
				if e.Place == InType {
					shown = "compatible driver for " + name
				}
				losses = append(losses, fmt.Sprintf("Dapr has no %s; %s", shown, strings.ReplaceAll(e.Remedy, "`", "")))
			}
		}
	}
	return losses
}

// valuesIn returns what a resource has under one of the extension's names.
func (e Extension) valuesIn(object map[string]any, name string) (values []any) {
	kind, _ := object["kind"].(string)
	spec, _ := object["spec"].(map[string]any)
	typ, _ := spec["type"].(string)
	switch {
	case e.Place == InField && e.appliesTo(kind):
		return valuesAt(object, name)
	case e.Place == InType && kind == resource.KindComponent && Canonical(typ) == name:
		return []any{typ}
	case e.Place == InSetting && kind == resource.KindComponent && e.appliesTo(typ):
		for _, item := range valuesAt(spec, "metadata[]") {
			pair, _ := item.(map[string]any)
			if given, _ := pair["name"].(string); strings.EqualFold(given, name) {
				values = append(values, pair["value"], pair["secretKeyRef"], pair["envRef"])
			}
		}
	case e.Place == InSubscription && kind == resource.KindSubscription:
		metadata, _ := spec["metadata"].(map[string]any)
		for given, value := range metadata {
			if strings.EqualFold(given, name) {
				values = append(values, value)
			}
		}
	}
	return values
}

func (e Extension) differsFromDapr(value any) bool {
	return value != nil && !NoEffect{Harmless: e.Harmless}.allowsValue(strings.Trim(fmt.Sprint(value), `"`))
}

// valuesAt returns the values at a path such as spec.rules[].name. A part of another type has none.
func valuesAt(value any, path string) (values []any) {
	if path == "" {
		return []any{value}
	}
	first, rest, _ := strings.Cut(path, ".")
	name, isList := strings.CutSuffix(first, "[]")
	fields, _ := value.(map[string]any)
	if !isList {
		return valuesAt(fields[name], rest)
	}
	items, _ := fields[name].([]any)
	for _, item := range items {
		values = append(values, valuesAt(item, rest)...)
	}
	return values
}
