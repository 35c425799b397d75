// Package resourcecheck has the list of checks that "dapr lint" and the sidecar share. They find what is misspelled,
// dangling or without effect in resources that could be read. It opens no file and knows no driver.
package resourcecheck

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// Project is what the checks see: all files for "dapr lint", and the resources of one app for a sidecar.
type Project struct {
	Resources []resource.Resource
	// Apps are those of the run files, or the one of the sidecar. There may be none.
	Apps []*App
	// ForCluster reports whether a resource is known to be meant for Kubernetes.
	ForCluster func(*resource.Header) bool
	// Sidecar is nil for "dapr lint".
	Sidecar *Sidecar
}

// App is an app that loads resources.
type App struct {
	// ID is empty if nothing says which app loads a resource.
	ID string
	// Loads reports whether the app loads a resource, or uses a Configuration.
	Loads func(*resource.Header) bool
	// HasPaths says that the app has resources paths, which replace the default components.
	HasPaths bool
	// Protocol is that of the app's port, such as "http" or "grpcs". It is empty if it is not known.
	Protocol string
	// NoPort says that the app is known to have no port.
	NoPort bool
}

// Sidecar is what only a running sidecar knows.
type Sidecar struct {
	MTLS bool
	// Elsewhere reports whether a component that the app lacks may belong to another app.
	Elsewhere func(name string) bool
}

// Check returns the mistakes in a project, those in rules of access first. For a sidecar, it leaves out those that the
// sidecar reports when it applies the resource.
func Check(p Project) []*resource.Error {
	c := &checker{
		Project: p, byName: make(map[string][]resource.Resource), byTopic: make(map[topicKey][]*resource.Subscription),
		scoped: make(map[string]*App), components: make(map[componentsKey]map[string]*resource.Component),
	}
	for _, r := range p.Resources {
		c.byName[r.Head().Name()] = append(c.byName[r.Head().Name()], r)
		if s, ok := r.(*resource.Subscription); ok {
			key := topicKey{s.Spec.PubsubName, s.Spec.Topic}
			c.byTopic[key] = append(c.byTopic[key], s)
		}
	}
	for _, entry := range checks {
		if p.Sidecar == nil || entry.inSidecar == onLoad {
			entry.run(c)
		}
	}
	return c.mistakes
}

type checker struct {
	Project
	mistakes []*resource.Error

	byName  map[string][]resource.Resource
	byTopic map[topicKey][]*resource.Subscription
	// scoped and components are the caches of readersOf and componentsOf.
	scoped     map[string]*App
	components map[componentsKey]map[string]*resource.Component
}

type topicKey struct{ pubsub, topic string }

type componentsKey struct {
	app      *App
	category string
}

// together reports whether a sidecar that loads the directory of one resource also loads that of the other.
func (c *checker) together(a, b *resource.Header) bool {
	return filepath.Dir(a.Source.File) == filepath.Dir(b.Source.File) ||
		slices.ContainsFunc(c.Apps, func(app *App) bool { return app.Loads(a) && app.Loads(b) })
}

// problem adds a mistake, and warning a harmless one.
func (c *checker) problem(h *resource.Header, field, format string, args ...any) {
	c.found(h, field, false, format, args)
}

func (c *checker) warning(h *resource.Header, field, format string, args ...any) {
	c.found(h, field, true, format, args)
}

func (c *checker) found(h *resource.Header, field string, harmless bool, format string, args []any) {
	at := h.At(field)
	c.mistakes = append(c.mistakes, &resource.Error{
		File: at.File, Line: at.Line, Kind: h.Kind, Name: h.Name(), Field: field, Message: fmt.Sprintf(format, args...), Harmless: harmless,
	})
}
