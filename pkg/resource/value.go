package resource

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// NameValuePair is a setting or header. Value overrides EnvRef, and EnvRef
// overrides SecretKeyRef. Without any of them the value is empty.
type NameValuePair struct {
	// Name is the name of the setting or header.
	Name string `json:"name"`
	// Value is the value itself. Lists and mappings become JSON.
	Value *Value `json:"value,omitempty"`
	// EnvRef is the name of an environment variable of the sidecar.
	EnvRef string `json:"envRef,omitempty"`
	// SecretKeyRef refers to a secret.
	SecretKeyRef *SecretKeyRef `json:"secretKeyRef,omitempty"`
}

// parse reads a header that is written as text, such as "api-key=abc".
func (p *NameValuePair) parse(text string) bool {
	name, rest, found := strings.Cut(text, "=")
	if found {
		value := Value(rest)
		*p = NameValuePair{Name: name, Value: &value}
	}
	return found
}

// needsSecret reports whether the value must be read from a secret store.
func (p NameValuePair) needsSecret() bool {
	return p.Value == nil && p.EnvRef == "" && p.SecretKeyRef != nil
}

func validatePairs(d *decoder, field string, pairs []NameValuePair) {
	for i, p := range pairs {
		item := fmt.Sprintf("%s[%d]", field, i)
		if p.Name == "" && len(d.typosOf(item+".name")) == 0 {
			d.problem(item+".name", "missing")
			d.harmless(item + ".name")
		}
		if p.SecretKeyRef != nil {
			d.require(item+".secretKeyRef.name", p.SecretKeyRef.Name != "")
		}
	}
}

// SecretKeyRef refers to a secret in a secret store.
type SecretKeyRef struct {
	// Name is the name of the secret.
	Name string `json:"name"`
	// Key is a key within the secret. Default: the name of the secret.
	Key string `json:"key,omitempty"`
}

// Value is the text of any YAML value. Numbers keep the form they have in the
// document. Lists and mappings become JSON.
type Value string

// UnmarshalYAML implements yaml.Unmarshaler.
func (v *Value) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		*v = Value(n.Value)
		if n.ShortTag() == "!!bool" {
			*v = Value(strings.ToLower(n.Value))
		}
		return nil
	}
	var tree any
	if err := n.Decode(&tree); err != nil {
		return errors.New("cannot be read as JSON")
	}
	// Do not wrap the error: it could quote the value, which could be a secret.
	text, err := json.Marshal(tree)
	if err != nil {
		return errors.New("cannot be converted to JSON; use only strings as keys, and no infinite numbers")
	}
	*v = Value(text)
	return nil
}

// Duration is written like "1m30s", "7d" or "P1DT12H".
type Duration time.Duration

// UnmarshalYAML implements yaml.Unmarshaler.
func (d *Duration) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind != yaml.ScalarNode {
		return errors.New(`must be a duration such as "30s"`)
	}
	return d.UnmarshalText([]byte(n.Value))
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(text []byte) error {
	if len(text) == 0 {
		return nil // not set
	}
	parsed, err := schedule.ParseDuration(string(text))
	if err != nil {
		return fmt.Errorf(`%q is not a duration such as "30s" or "1m30s"`, text)
	}
	*d = Duration(parsed)
	return nil
}

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }
