package resource

import "slices"

// Loaded contains the resources of a sidecar.
type Loaded struct {
	Configuration *Configuration
	// Resources are the resources that can be used. If Head().Warnings is not empty, the
	// resource has harmless mistakes.
	Resources []Resource
	// Mistakes are the reasons why other resources were not loaded.
	Mistakes []*Error
	// Warnings concern no loaded resource, such as resources in a subfolder.
	Warnings []*Error
}

// refuse notes why a document is not loaded. Its warnings wait until its errors are fixed.
func (l *Loaded) refuse(doc document) {
	errs, warnings := separate(doc.errs)
	if l.Mistakes = append(l.Mistakes, errs...); len(errs) == 0 {
		l.Warnings = append(l.Warnings, warnings...)
	}
}

// KeepOld returns l together with the resources of old that have mistakes now. Call it
// after a reload, so that a mistake in a file does not stop a running component.
func (l Loaded) KeepOld(old Loaded) Loaded {
	l.Resources = slices.Clone(l.Resources)
	loaded, broken, brokenFiles := make(map[key]bool), make(map[key]bool), make(map[string]bool)
	for _, r := range l.Resources {
		loaded[r.Head().key()] = true
	}
	for _, e := range l.Mistakes {
		if e.Name == "" {
			brokenFiles[e.File] = true
		} else {
			broken[key{e.Kind, e.Name}] = true
		}
	}
	for _, r := range old.Resources {
		if h := r.Head(); !loaded[h.key()] && (broken[h.key()] || brokenFiles[h.Source.File]) {
			l.Resources = append(l.Resources, r)
		}
	}
	return l
}

// key identifies a resource among those of an app.
type key struct{ kind, name string }

func (h *Header) key() key { return key{h.Kind, h.Name()} }
