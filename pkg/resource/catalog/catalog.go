// Package catalog lists the types of components, so that programs without drivers can check
// components too.
package catalog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// Component describes one version of a type of components.
type Component struct {
	Type    string // in lower case
	Version string
	// OnlyInAll says that daprd does not have the driver, but daprd-all does.
	OnlyInAll bool
	// Title is the name of the product. It may be empty.
	Title string
	// Settings are the names that the driver and the sidecar read from spec.metadata.
	// Required are those without which the driver fails.
	Settings, Required []string
	// AlsoRead are more names that the code of the driver or of the component library reads, in lower case:
	// old names, and those of shared code such as the authentication. They are never suggested.
	AlsoRead []string
	// CaseSensitive are the names that the driver reads only as they are spelled here. It reads the others in any case.
	CaseSensitive []string
	// Alternatives has the names that can take the place of a required one.
	Alternatives map[string][]string
	// Capabilities are the features of a state store, or the operations of a binding.
	Capabilities []string
}

// All returns every type and version, sorted. Do not change the list.
func All() []Component { return all }

// Find returns the description of a type, or nil. The type may be an alias. The version may be empty, which means v1.
func Find(typ, version string) *Component {
	want := Component{Type: Canonical(typ), Version: strings.ToLower(cmp.Or(version, "v1"))}
	if i, ok := slices.BinarySearchFunc(all, want, Component.compare); ok {
		return &all[i]
	}
	return nil
}

func (c Component) compare(other Component) int {
	return cmp.Or(strings.Compare(c.Type, other.Type), strings.Compare(c.Version, other.Version))
}

// UnknownError is the error for a type or a version that no driver has.
type UnknownError struct {
	text string
	// Likely is the type that the user has probably meant. It is the type itself if only its version is
	// unknown. It is empty if no type is similar: then it can be that of a pluggable component.
	Likely string
}

// Error implements error.
func (e *UnknownError) Error() string { return e.text }

// Unknown returns the error for a type or a version that no driver has. It suggests what the user
// may have meant. The types of more are known too, as "type/version".
func Unknown(typ, version string, more ...string) *UnknownError {
	category, own, _ := strings.Cut(strings.ToLower(typ), ".")
	known := slices.Clone(more)
	for _, c := range all {
		if strings.HasPrefix(c.Type, category+".") {
			known = append(known, c.Type+"/"+c.Version)
		}
	}
	slices.Sort(known)
	var names, versions []string
	for _, t := range slices.Compact(known) {
		name, v, _ := strings.Cut(t, "/")
		names = append(names, name)
		if name == Canonical(typ) {
			versions = append(versions, v)
		}
	}
	names = slices.Compact(names)
	if len(versions) > 0 {
		return &UnknownError{fmt.Sprintf("type %s has no version %s; use %s", typ, version, strings.Join(versions, " or ")), typ}
	}
	if slices.Contains(withoutDriver, Canonical(typ)) {
		return &UnknownError{text: fmt.Sprintf("no driver for type %s: Dapr has this type, but this sidecar does not; use another type or a pluggable component", typ)}
	}
	if len(names) == 0 {
		return &UnknownError{text: fmt.Sprintf("no driver for type %s: %s", typ, insteadOf(category))}
	}
	if likely := nearest.Name(typ, names); likely != "" {
		unknown := &UnknownError{text: fmt.Sprintf("no driver for type %s; did you mean %s?", typ, likely)}
		if nearest.Distance(own, strings.TrimPrefix(likely, category+".")) <= max(len(own)/4, 1) {
			unknown.Likely = likely
		}
		return unknown
	}
	return &UnknownError{text: fmt.Sprintf("no driver for type %s; known types: %s", typ, strings.Join(names, ", "))}
}

// insteadOf says what to use in place of a category that has no types.
func insteadOf(category string) string {
	switch category {
	case "workflow":
		return "workflows are built into the sidecar, so remove this component"
	case "nameresolution":
		return "choose the name resolution in spec.nameResolution of the Configuration"
	}
	return fmt.Sprintf("unknown category %q; known are %s", category, strings.Join(resource.Categories(), ", "))
}

// ofTests are the names that "dapr test" writes into components of any type.
var ofTests = []string{"daprTestDisposable", "daprTestMockToken", "daprTestTopicPrefix"}

// Reads reports whether the type has a setting of this name, in this spelling.
func (c *Component) Reads(name string) bool {
	if lists(c.CaseSensitive, name) {
		return slices.Contains(c.CaseSensitive, name)
	}
	same := func(setting string) bool {
		if suffix, ok := strings.CutPrefix(setting, "<topic-name>"); ok {
			return strings.HasSuffix(name, suffix)
		}
		return strings.EqualFold(setting, name)
	}
	return slices.ContainsFunc(c.Settings, same) || slices.ContainsFunc(c.AlsoRead, same)
}

// guards are the settings, beyond those of resource.Protects, without which a driver would connect without
// encryption or verification, or would admit more.
var guards = strings.Fields(`
	audience caCert enableHostVerification forceHTTPS hostPublicKey issuer keys knownHostsFile MTLSRootCA
	pemPath publicKey sslRootCert strictSandbox tlsEnable`)

// CheckSettings finds unknown names in spec.metadata, and settings without effect. A near miss of a setting that is
// not set has that setting in Meant. The mistakes are harmless, because the driver ignores the name, unless the setting is
// required, restricts access, encrypts or protects data.
func CheckSettings(c *resource.Component) []*resource.Error {
	known := Find(c.Spec.Type, c.Spec.Version)
	if known == nil || len(known.Settings) == 0 {
		return nil
	}
	mistakes := known.checkEffects(c)
	for i, item := range c.Spec.Metadata {
		inTable := slices.ContainsFunc(known.WithoutEffect(), func(n NoEffect) bool { return sameSetting(n.Setting, item.Name) })
		if !inTable && !known.Reads(item.Name) && !lists(ofTests, item.Name) {
			mistakes = append(mistakes, known.unread(c, i))
		}
	}
	return mistakes
}

// unread returns the mistake for an item of spec.metadata whose name the driver does not read.
func (c *Component) unread(declared *resource.Component, index int) *resource.Error {
	item := declared.Spec.Metadata[index]
	mistake := mistakeAt(declared, fmt.Sprintf("spec.metadata[%d].name", index), "%s does not use %s", declared.Spec.Type, item.Name)
	mistake.Harmless = true
	likely, respelled := c.respelling(item.Name)
	if !respelled {
		likely = nearest.Name(item.Name, c.Settings)
	}
	isSet := slices.ContainsFunc(declared.Spec.Metadata, func(p resource.NameValuePair) bool { return strings.EqualFold(p.Name, likely) && c.Reads(p.Name) })
	if likely == "" || isSet {
		return mistake
	}
	mistake.Message += fmt.Sprintf("; did you mean %s?", likely)
	switch {
	case respelled:
		// Apps run with such names, so only a protection that is asked for keeps the component closed.
		mistake.Meant = likely
		protects := resource.Protects(likely) || lists(guards, likely)
		mistake.Harmless = !protects || NoEffect{Harmless: off}.allows(item)
	case nearest.IsTypo(item.Name, likely):
		mistake.Meant = likely
		mistake.Harmless = !resource.Protects(likely) && !lists(guards, likely) && !lists(c.missing(declared), likely)
	default:
		mistake.Harmless = !resource.Protects(likely)
	}
	if advice := afterCorrection[likely]; respelled && advice != "" {
		mistake.Message += " " + advice
	}
	return mistake
}

// afterCorrection says what becomes of the data that an app has stored while a setting had underscores.
var afterCorrection = map[string]string{
	"primaryEncryptionKey": `Values that were saved under this name are in clear text: correct it and run "dapr state reencrypt", or remove it to keep them as they are`,
	"keyPrefix":            "Keys that were saved under this name have the default prefix: remove it to keep them",
}

// respelling returns the setting that differs from a name only in case and underscores, as enableTLS does from enable_tls.
func (c *Component) respelling(name string) (setting string, found bool) {
	for _, setting := range slices.Concat(c.CaseSensitive, c.Settings) {
		if sameSetting(setting, name) {
			return setting, true
		}
	}
	return "", false
}

func lists(settings []string, name string) bool {
	return slices.ContainsFunc(settings, func(setting string) bool { return strings.EqualFold(setting, name) })
}

func sets(c *resource.Component, name string) bool {
	return slices.ContainsFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool { return strings.EqualFold(p.Name, name) })
}

// sameSetting reports whether two names differ only in case and underscores. No driver compares names like this.
func sameSetting(a, b string) bool {
	return strings.EqualFold(strings.ReplaceAll(a, "_", ""), strings.ReplaceAll(b, "_", ""))
}

// pluggable are the categories of types that a pluggable component can have.
var pluggable = []string{"bindings", "pubsub", "secretstores", "state"}

// CheckType returns the mistake in the component's type, or nil. If the type can be that of a pluggable
// component, or is one of Dapr's, the mistake is harmless.
func CheckType(c *resource.Component) *resource.Error {
	if Find(c.Spec.Type, c.Spec.Version) != nil {
		return nil
	}
	unknown := Unknown(c.Spec.Type, c.Spec.Version)
	if slices.Contains(withoutDriver, Canonical(c.Spec.Type)) {
		mistake := mistakeAt(c, "spec.type", "%v", unknown)
		mistake.Harmless = true
		return mistake
	}
	category, name, _ := strings.Cut(strings.ToLower(c.Spec.Type), ".")
	if unknown.Likely != "" || name == "" || !slices.Contains(pluggable, category) {
		return mistakeAt(c, "spec.type", "%v", unknown)
	}
	mistake := mistakeAt(c, "spec.type", "no driver for type %s, so it must be a pluggable component", c.Spec.Type)
	mistake.Harmless = true
	return mistake
}

// CheckRequired finds settings that are missing in spec.metadata.
func CheckRequired(c *resource.Component) []*resource.Error {
	known := Find(c.Spec.Type, c.Spec.Version)
	if known == nil {
		return nil
	}
	var mistakes []*resource.Error
	for _, name := range known.missing(c) {
		mistakes = append(mistakes, mistakeAt(c, "spec.metadata", "%s needs %s", c.Spec.Type, name))
	}
	return mistakes
}

// missing returns the required settings that a component of the type lacks.
func (c *Component) missing(declared *resource.Component) []string {
	isSet := func(name string) bool { return sets(declared, name) }
	return slices.DeleteFunc(slices.Clone(c.Required), func(name string) bool {
		return isSet(name) || slices.ContainsFunc(c.Alternatives[name], isSet)
	})
}

func mistakeAt(c *resource.Component, field, format string, args ...any) *resource.Error {
	at := c.At(field)
	return &resource.Error{File: at.File, Line: at.Line, Kind: c.Kind, Name: c.Name(), Field: field, Message: fmt.Sprintf(format, args...)}
}
