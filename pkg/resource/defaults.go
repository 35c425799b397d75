package resource

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// yield applies the one rule for a default of "dapr init": what the app's other files declare comes first, even if it
// has a mistake, because the app must not write to the default store instead. yield reports whether the default is
// replaced. A default that stays leaves the actors to another store that is marked for them.
func (l *Loaded) yield(standard Resource) (replaced bool) {
	h := standard.Head()
	if own, found := l.declares(h); found {
		l.noteReplaced("the %s %s at %s replaces the default in %s", strings.ToLower(h.Kind), h.Name(), own, h.Source.File)
		return true
	}
	if !isActorStore(standard) {
		return false
	}
	if own, found := l.declaresActorStore(); found {
		c := standard.(*Component)
		c.Spec.Metadata = slices.DeleteFunc(c.Spec.Metadata, marksActorStore)
		l.formerActorStore = h.key()
		l.noteReplaced("for actors and workflows, the state store at %s replaces the default %s in %s", own, h.Name(), h.Source.File)
	}
	return false
}

func (l *Loaded) noteReplaced(format string, args ...any) {
	l.Replaced = append(l.Replaced, printable.Line(fmt.Sprintf(format, args...))+"; no data is moved")
}

// declares returns the place of a resource with the kind and the name of h, even of a broken one.
func (l *Loaded) declares(h *Header) (_ Source, found bool) {
	for _, r := range l.Resources {
		if r.Head().key() == h.key() {
			return r.Head().Source, true
		}
	}
	for _, e := range l.Mistakes {
		if e.Name != "" && (key{e.Kind, e.Name}) == h.key() {
			return Source{File: e.File, Line: e.Line}, true
		}
	}
	for _, c := range l.Ignored {
		// The text of the default's own file always has its name.
		if h.Kind == KindComponent && c.MayBe(h.Name()) && c.source.File != h.Source.File {
			return c.source, true
		}
	}
	return Source{}, false
}

// declaresActorStore returns the place of a state store for actors, even of a broken one.
func (l *Loaded) declaresActorStore() (_ Source, found bool) {
	if i := slices.IndexFunc(l.Resources, isActorStore); i >= 0 {
		return l.Resources[i].Head().Source, true
	}
	for _, c := range l.Ignored {
		if c.ForActors && !defaults.IsFile(c.source.File) {
			return c.source, true
		}
	}
	return Source{}, false
}

func isActorStore(r Resource) bool {
	c, ok := r.(*Component)
	return ok && strings.HasPrefix(c.Spec.Type, "state.") && slices.ContainsFunc(c.Spec.Metadata, marksActorStore)
}
