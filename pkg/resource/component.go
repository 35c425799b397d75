package resource

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// Component configures a connection to an outside service, such as a database or
// a message broker.
type Component struct {
	Header
	Spec ComponentSpec `json:"spec"`
	Auth Auth          `json:"auth,omitzero"`
}

// ComponentSpec is the spec of a Component.
type ComponentSpec struct {
	// Type is the category and the driver, such as "state.redis".
	Type string `json:"type"`
	// Version is the version of the driver. Default: v1.
	Version string `json:"version,omitempty"`
	// IgnoreErrors lets the sidecar start even if the component fails to start.
	IgnoreErrors bool `json:"ignoreErrors,omitempty"`
	// InitTimeout limits one attempt to start the component. Default: 5s.
	InitTimeout Duration `json:"initTimeout,omitempty"`
	// Metadata holds the settings of the driver.
	Metadata []NameValuePair `json:"metadata,omitempty"`
}

// Categories returns the known first parts of component types.
func Categories() []string {
	return []string{
		"binarystore", "bindings", "configuration", "conversation", "crypto", "lock", "middleware.http", "nameresolution",
		"pubsub", "search", "secretstores", "state", "vector", "workflow",
	}
}

func (c *Component) validate(d *decoder) {
	d.require("spec.type", c.Spec.Type != "")
	if c.Spec.Type != "" {
		c.validateType(d)
	}
	if c.Spec.InitTimeout < 0 {
		d.problem("spec.initTimeout", `must be more than 0, such as "5s"`)
		c.Spec.InitTimeout = 0
	}
	d.harmless("spec.initTimeout")
	validatePairs(d, "spec.metadata", c.Spec.Metadata)
	earlier := make(map[string]int)
	for i, p := range c.Spec.Metadata {
		if Protects(p.Name) {
			// A typo, or an unknown field such as valueFrom, has the value: the component would run without the protection.
			empty := p.Value == nil && p.EnvRef == "" && p.SecretKeyRef == nil
			for _, e := range d.errs {
				if strings.HasPrefix(e.Field, fmt.Sprintf("spec.metadata[%d].", i)) && (empty || e.Meant != "") {
					e.Harmless = false
				}
			}
		}
		if first, repeated := earlier[p.Name]; !repeated {
			earlier[p.Name] = i
		} else if p.Name != "" {
			field := fmt.Sprintf("spec.metadata[%d].name", i)
			d.problem(field, "%q is already set at line %d", p.Name,
				d.header.At(fmt.Sprintf("spec.metadata[%d].name", first)).Line)
			d.harmless(field)
		}
	}
	c.Spec.expandLocalBroker()
}

func (c *Component) validateType(d *decoder) {
	for _, category := range Categories() {
		if driver, ok := strings.CutPrefix(c.Spec.Type, category+"."); ok && driver != "" {
			return
		}
	}
	category, driver, ok := strings.Cut(c.Spec.Type, ".")
	if !ok || category == "" || driver == "" {
		d.problem("spec.type", `%q has no category; write the category and the driver, such as "state.redis"`, c.Spec.Type)
		return
	}
	hint := nearest.Hint(category, Categories())
	if hint == "" {
		hint = "; known are " + strings.Join(Categories(), ", ")
	}
	d.problem("spec.type", "unknown category %q%s", category, hint)
}

// Setting returns the last entry of the metadata with a name, in any case. It is the zero value if there is none.
func (c *Component) Setting(name string) (found NameValuePair) {
	for _, p := range c.Spec.Metadata {
		if strings.EqualFold(p.Name, name) {
			found = p
		}
	}
	return found
}

// Literal returns the value of a setting, or "" if it is missing or comes from elsewhere.
func (c *Component) Literal(name string) string {
	if value := c.Setting(name).Value; value != nil {
		return string(*value)
	}
	return ""
}

// SecretStore returns the name of the secret store that must be open before
// Resolve, or "" if the component refers to no secret. The fallback is used if
// the component does not name a store.
func (c *Component) SecretStore(fallback string) string {
	if !slices.ContainsFunc(c.Spec.Metadata, NameValuePair.needsSecret) {
		return ""
	}
	return c.Auth.storeOr(fallback)
}

func (a Auth) storeOr(fallback string) string {
	if a.SecretStore != "" {
		return a.SecretStore
	}
	return fallback
}
