package sidecar

import (
	"fmt"
	"path/filepath"
	"sync"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// absentComponents are the components that the files on this machine have, but the app does not.
type absentComponents struct {
	// byName reads the files at its first call, because most apps never ask for such a component.
	byName func() map[string]absentComponent
	// ignored are those that are meant for the app, also in a cluster.
	ignored []resource.IgnoredComponent
}

type absentComponent struct {
	category string
	// reason says why the app does not have the component, and what to change.
	reason string
}

// forgetAbsent makes the next question about an absent component read the files again. It tells the blocks which
// components are ignored.
func (s *Sidecar) forgetAbsent(ignored []resource.IgnoredComponent) {
	s.absent.Store(&absentComponents{byName: sync.OnceValue(s.findAbsent), ignored: ignored})
	for _, owner := range s.owners {
		if set, ok := owner.(interface {
			SetIgnored([]resource.IgnoredComponent)
		}); ok {
			set.SetIgnored(ignored)
		}
	}
}

func (s *Sidecar) findAbsent() map[string]absentComponent {
	if s.o.Mode != ModeStandalone {
		return nil // the operator sends only the app's own components
	}
	all := make(map[string]absentComponent)
	hidden, reason := s.hiddenComponents()
	for _, c := range hidden {
		all[c.Name()] = absentComponent{specOf(c).Category(), reason}
	}
	own, _ := resource.LoadFolders(s.o.ResourcesPaths, resource.Filter{AllApps: true}) // load has logged the mistakes
	for name, c := range componentsByName(own) {
		switch {
		case !c.InScope(s.o.AppID):
			all[name] = absentComponent{specOf(c).Category(), fmt.Sprintf("%s: it is only for other apps; add %s to its scopes", c.At("scopes"), s.o.AppID)}
		case !c.InNamespace(s.o.Namespace):
			all[name] = absentComponent{specOf(c).Category(), fmt.Sprintf(
				"%s: it is of the namespace %s, and the app of %s; change or remove metadata.namespace", c.At("metadata.namespace"), c.Namespace(), s.o.Namespace)}
		default:
			delete(all, name) // the app's own, which is missing only if the log names a mistake in it
		}
	}
	return all
}

// hiddenComponents returns the default components if the sidecar does not read their directory, and what to change.
func (s *Sidecar) hiddenComponents() (all []*resource.Component, reason string) {
	dir := instances.RuntimeDir(s.lookupEnv)
	directory := filepath.Join(dir, "components")
	if dir == "" || resource.HasFolder(s.o.ResourcesPaths, directory) {
		return nil, ""
	}
	hidden, _ := resource.LoadFolders([]string{directory}, disk(s.o, s.lookupEnv).Filter) // mistakes there do not concern this app
	return resource.Select[*resource.Component](hidden), fmt.Sprintf(
		"the default components in %s are not among the app's resources; to use them too, add --resources-path %[1]s, or add that directory to resourcesPaths in a run file", directory)
}

// whyAbsent says why the app does not have a component of the category that the files have. It returns ""
// for other names.
func (s *Sidecar) whyAbsent(category, name string) string {
	absent := s.absent.Load()
	if absent == nil {
		return ""
	}
	for _, c := range absent.ignored {
		if c.MayBe(name) {
			return c.String()
		}
	}
	if c := absent.byName()[name]; c.category == category {
		return c.reason
	}
	return ""
}

// explainAbsent makes the first call of each absent component log why the app does not have it. The error
// of the call says that only for an ignored component, because clients compare the others with Dapr's.
func (s *Sidecar) explainAbsent() {
	var logged sync.Map
	for category, owner := range s.owners {
		set, ok := owner.(interface{ OnUndeclared(func(string)) })
		if !ok {
			continue
		}
		set.OnUndeclared(func(name string) {
			reason := s.whyAbsent(category, name)
			s.recordAbsent(category, name, reason)
			if reason == "" {
				return
			}
			if _, again := logged.LoadOrStore(name, true); !again {
				s.log.Warn(fmt.Sprintf("the app has no component %s: %s", name, reason))
			}
		})
	}
}
