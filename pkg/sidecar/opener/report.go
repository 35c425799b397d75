package opener

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// SetIgnored replaces the list of components that have mistakes in their files.
func (o *Opener) SetIgnored(all []instances.Component) {
	o.mu.Lock()
	defer o.mu.Unlock()
	known := make(map[instances.Component]bool, len(o.ignored))
	for _, c := range o.ignored {
		known[c] = true
	}
	for _, c := range all {
		if !known[c] {
			o.metrics.countFailure(c.Type, c.Name, reasonIgnored)
		}
	}
	o.ignored = all
	o.markChanged()
}

// markChanged lets Run report the components. A report has all of them, so one for
// each change would take quadratic time.
func (o *Opener) markChanged() {
	goroutine.Wake(o.changed)
}

// setOutdated records why an old version of the resource is in use, or with an empty
// reason that none is. The caller holds the lock.
func (o *Opener) setOutdated(target, reason string) {
	if o.outdated[target] == reason {
		return
	}
	o.outdated[target] = reason
	if reason == "" {
		delete(o.outdated, target)
	}
	o.markChanged()
	if o.ReportOutdated == nil {
		return
	}
	all := slices.Sorted(maps.Keys(o.outdated))
	for i, target := range all {
		all[i] += ": " + o.outdated[target]
	}
	o.ReportOutdated(strings.Join(all, "; "))
}

// reportComponents calls ReportComponents if a component has changed since the last call.
func (o *Opener) reportComponents() {
	if o.ReportComponents == nil {
		return
	}
	if all := o.status(); !slices.Equal(all, o.listed) {
		o.listed = all
		o.ReportComponents(all)
	}
}

// status returns all components, sorted by name.
func (o *Opener) status() []instances.Component {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := make(map[string]instances.Component, len(o.opened))
	mistakes := make(map[string]string, len(o.ignored))
	for _, c := range o.ignored { // first, because an old version replaces it
		all[c.Name] = c
		mistakes[c.Name] = c.Problem
	}
	for _, c := range o.broken {
		all[c.Name] = c
	}
	for target, d := range o.opened {
		if d.Owner != nil { // no HTTP endpoint
			all[d.Spec.Name] = d.status(true, cmp.Or(mistakes[d.Spec.Name], o.outdated[target]))
		}
	}
	return slices.SortedFunc(maps.Values(all), func(a, b instances.Component) int { return strings.Compare(a.Name, b.Name) })
}

func (d Resource) status(open bool, problem string) instances.Component {
	return instances.Component{Name: d.Spec.Name, Type: d.Spec.Type, Version: d.Spec.Version, Open: open, Problem: problem}
}
