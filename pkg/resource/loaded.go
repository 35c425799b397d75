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
	// Warnings concern no loaded resource, such as resources in a subdirectory.
	Warnings []*Error
	// Ignored are the components among the resources with Mistakes.
	Ignored []IgnoredComponent
	// Replaced has a sentence for each default of "dapr init" that yields to another file.
	Replaced []string

	// formerActorStore is the default that has left the actors to another store, if there is one.
	formerActorStore key
}

// refuse notes why a document is not loaded. Its warnings wait until its errors are fixed. text is the content of its
// file, or nil.
func (l *Loaded) refuse(doc document, text []byte) {
	errs, warnings := separate(doc.errs)
	if l.Mistakes = append(l.Mistakes, errs...); len(errs) == 0 {
		l.Warnings = append(l.Warnings, warnings...)
		return
	}
	c, isComponent := doc.resource.(*Component)
	// A guess is about the whole file, so one is enough.
	isGuessed := len(l.Ignored) > 0 && l.Ignored[len(l.Ignored)-1].Name == "" && l.Ignored[len(l.Ignored)-1].source.File == errs[0].File
	switch {
	case isComponent && c.Name() != "":
		l.Ignored = append(l.Ignored, c.Ignore(errs[0].Error()))
	case (isComponent || doc.resource == nil) && !isGuessed:
		l.Ignored = append(l.Ignored, guessComponent(text, isComponent, errs[0]))
	}
}

// KeepOld returns l together with the resources of old that have mistakes now. Call it
// after a reload, so that a mistake in a file does not stop a running component. A WorkflowAccessPolicy
// stays without its rules, because the change may have been meant to remove one.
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
		h := r.Head()
		isBroken := broken[h.key()] || brokenFiles[h.Source.File]
		if loaded[h.key()] || !isBroken {
			continue
		}
		if h.Kind == KindWorkflowAccessPolicy {
			r = &WorkflowAccessPolicy{Header: *h}
		}
		l.Resources = append(l.Resources, r)
	}
	// The default keeps the running actors until the store that replaces it is without mistakes.
	isFormer := func(r Resource) bool { return r.Head().key() == l.formerActorStore }
	now, before := slices.IndexFunc(l.Resources, isFormer), slices.IndexFunc(old.Resources, isFormer)
	if now >= 0 && before >= 0 && !slices.ContainsFunc(l.Resources, isActorStore) {
		l.Resources[now] = old.Resources[before]
	}
	return l
}

// key identifies a resource among those of an app.
type key struct{ kind, name string }

func (h *Header) key() key { return key{h.Kind, h.Name()} }
