// Package resource defines the YAML resources of the API group dapr.io, such as
// Component and Configuration. It reads them from files or from the operator, and
// replaces references to secrets and environment variables with their values.
//
// One mistake does not hide others: each mistake is reported as an *Error with
// file, line and field, and the resources without mistakes are still returned.
package resource

import (
	"fmt"
	"slices"
	"strings"
)

// Group is the API group of all resources.
const Group = "dapr.io"

// Kinds of resources.
const (
	KindComponent            = "Component"
	KindConfiguration        = "Configuration"
	KindHTTPEndpoint         = "HTTPEndpoint"
	KindMCPServer            = "MCPServer"
	KindResiliency           = "Resiliency"
	KindSubscription         = "Subscription"
	KindWorkflowAccessPolicy = "WorkflowAccessPolicy"
)

// Resource is one YAML document of the group dapr.io: a *Component,
// *Configuration, *HTTPEndpoint, *MCPServer, *Resiliency, *Subscription or
// *WorkflowAccessPolicy.
type Resource interface {
	// Head returns the fields that all kinds have. The caller must not change them.
	Head() *Header
	// validate checks the values of a decoded document.
	validate(*decoder)
}

// Header holds the fields that all kinds have.
type Header struct {
	// APIVersion is "dapr.io/v1alpha1" for most kinds.
	APIVersion string `json:"apiVersion"`
	// Kind is the kind of the resource, such as Component.
	Kind     string   `json:"kind"`
	Metadata Metadata `json:"metadata"`
	// Scopes are the IDs of the apps that use the resource. Default: all apps.
	Scopes []string `json:"scopes,omitempty"`
	// Source is the place of the document.
	Source Source `json:"-"`
	// Warnings are harmless mistakes in the document.
	Warnings []*Error `json:"-"`

	lines map[string]int
}

// Metadata identifies a resource.
type Metadata struct {
	// Name is the name of the resource.
	Name string `json:"name"`
	// Namespace is the Kubernetes namespace. Apps of all namespaces use a resource
	// without a namespace.
	Namespace string `json:"namespace,omitempty"`
	// Labels have no effect.
	Labels map[string]string `json:"labels,omitempty"`
	// Annotations have no effect on the resource. On a Component, dapr.io/pod-local-data: "true" turns off the warning
	// that it keeps its data in a pod.
	Annotations map[string]string `json:"annotations,omitempty"`
}

// ignoredFields returns fields that the Kubernetes API server adds. Files written
// by "kubectl get -o yaml" contain them.
func (Metadata) ignoredFields() []string {
	return []string{
		"creationTimestamp", "deletionGracePeriodSeconds", "deletionTimestamp", "finalizers", "generateName",
		"generation", "managedFields", "ownerReferences", "resourceVersion", "selfLink", "uid",
	}
}

// Source is a line in a file.
type Source struct {
	File string
	Line int
}

// String returns "file:line".
func (s Source) String() string { return fmt.Sprintf("%s:%d", s.File, s.Line) }

// Head implements Resource for every kind that embeds Header.
func (h *Header) Head() *Header { return h }

// At returns the place of a field, such as "spec.type". If the document does not have
// the field, it returns the place of its parent.
func (h *Header) At(field string) Source {
	for field != "" {
		if line, ok := h.lines[field]; ok {
			return Source{File: h.Source.File, Line: line}
		}
		field = field[:max(strings.LastIndexAny(field, ".["), 0)]
	}
	return h.Source
}

// Has reports whether the document has the field, such as "spec.type".
func (h *Header) Has(field string) bool {
	_, ok := h.lines[field]
	return ok
}

// Name returns metadata.name.
func (h *Header) Name() string { return h.Metadata.Name }

// Namespace returns metadata.namespace.
func (h *Header) Namespace() string { return h.Metadata.Namespace }

// InScope reports whether the app uses the resource.
func (h *Header) InScope(appID string) bool {
	return len(h.Scopes) == 0 || slices.Contains(h.Scopes, appID)
}

// InNamespace reports whether apps of the namespace use the resource. A resource
// without a namespace matches every namespace, and an empty namespace matches
// every resource.
func (h *Header) InNamespace(namespace string) bool {
	return namespace == "" || h.Metadata.Namespace == "" || h.Metadata.Namespace == namespace
}

// Auth says where the secrets of the resource are stored.
type Auth struct {
	// SecretStore is the component name of the secret store.
	SecretStore string `json:"secretStore,omitempty"`
}

// Select returns the resources of one kind, such as Select[*Component](all).
func Select[T Resource](all []Resource) []T {
	var selected []T
	for _, r := range all {
		if t, ok := r.(T); ok {
			selected = append(selected, t)
		}
	}
	return selected
}

// kinds maps each kind and version to a constructor.
var kinds = map[string]map[string]func() Resource{
	KindComponent:            {"v1alpha1": func() Resource { return new(Component) }},
	KindConfiguration:        {"v1alpha1": func() Resource { return NewConfiguration() }},
	KindHTTPEndpoint:         {"v1alpha1": func() Resource { return new(HTTPEndpoint) }},
	KindMCPServer:            {"v1alpha1": func() Resource { return new(MCPServer) }},
	KindResiliency:           {"v1alpha1": func() Resource { return new(Resiliency) }},
	KindWorkflowAccessPolicy: {"v1alpha1": func() Resource { return new(WorkflowAccessPolicy) }},
	KindSubscription: {
		"v1alpha1": func() Resource { return new(subscriptionV1) },
		"v2alpha1": func() Resource { return new(Subscription) },
	},
}
