package resource

import (
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// ResolvedComponent is a Component after its secrets, environment variables and
// templates were replaced with their values.
type ResolvedComponent struct {
	// Name is unique among the sidecar's components.
	Name string
	// Type is the category and the driver, such as "state.redis".
	Type string
	// Version is never empty.
	Version string
	// Namespace is usually empty outside Kubernetes.
	Namespace string
	// Metadata holds the settings of the driver. It can contain secrets: never log
	// it.
	Metadata map[string]string
	// Namespaced says that a value in Metadata contains the template {namespace}. Then apps of
	// different namespaces do not share topics.
	Namespaced bool
	// TemporaryConsumer says that the setting consumerID contains {uuid}, or the {podName} of a pod whose successor has
	// another name. Nobody reads the events of that consumer once this sidecar has ended.
	TemporaryConsumer bool
	// SecretKeys contains the names in Metadata whose values are secrets, with the names
	// of the secrets.
	SecretKeys map[string]string
	// IgnoreErrors lets the sidecar start even if the component fails to start.
	IgnoreErrors bool
	// InitTimeout limits one attempt to start the component. It is more than 0.
	InitTimeout time.Duration
	// Sockets says where pluggable components are. It is nil if the sidecar uses none.
	Sockets *Sockets
	// DryRun only checks the settings: opening the component neither connects nor changes a file.
	DryRun bool
}

// Category returns the type without the driver: "state" for "state.redis",
// "middleware.http" for "middleware.http.cors".
func (s ResolvedComponent) Category() string {
	if strings.HasPrefix(s.Type, "middleware.http.") {
		return "middleware.http"
	}
	category, _, _ := strings.Cut(s.Type, ".")
	return category
}

// Property looks up a metadata value by name, ignoring upper and lower case.
func (s ResolvedComponent) Property(name string) (string, bool) {
	if v, ok := s.Metadata[name]; ok {
		return v, true
	}
	for k, v := range s.Metadata {
		if strings.EqualFold(k, name) {
			return v, true
		}
	}
	return "", false
}

// Hider returns what removes the component's secrets from the errors and the log of its driver.
func (s ResolvedComponent) Hider() *secrettext.Hider {
	return secrettext.NewHider(maps.Clone(s.Metadata), s.SecretKeys) // some drivers change their settings
}

// HideSecrets replaces the component's secrets in the error of a driver.
func (s ResolvedComponent) HideSecrets(err error) error { return s.Hider().Err(err) }

// LogName returns "name (type/version)", for log lines and errors.
func (s ResolvedComponent) LogName() string {
	return fmt.Sprintf("%s (%s/%s)", s.Name, s.Type, s.Version)
}
