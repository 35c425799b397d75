package component

import (
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// SetIgnored replaces the list of the app's ignored components, with which the set explains its errors. The list has
// all categories, because the mistake may be in the type. The caller must not change it afterwards.
func (s *Set[T]) SetIgnored(all []resource.IgnoredComponent) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ignored = all
}

// Ignored returns the list of SetIgnored. The caller must not change it.
func (s *Set[T]) Ignored() []resource.IgnoredComponent {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.ignored
}

// findIgnored returns the ignored component that is the reason why none has the name, or nil. If the set is empty, any
// component of its category is, because "not configured" would then be untrue. The caller holds the lock.
func (s *Set[T]) findIgnored(name string) (found *resource.IgnoredComponent) {
	isEmpty := len(s.open)+len(s.notOpen) == 0
	for i, c := range s.ignored {
		if c.MayBe(name) {
			return &s.ignored[i]
		}
		if found == nil && isEmpty && strings.HasPrefix(c.Type, s.kind.Category+".") {
			found = &s.ignored[i]
		}
	}
	return found
}

// withIgnored appends an ignored component, which may be nil, to the message of an API error. The code, the status and
// the start of the message stay those that clients know from Dapr.
func withIgnored(err error, ignored *resource.IgnoredComponent) error {
	e, ok := err.(*apierror.Error) //nolint:errorlint // the result replaces err
	if !ok || ignored == nil {
		return err
	}
	explained := *e
	explained.Message += ": " + ignored.String()
	return &explained
}
