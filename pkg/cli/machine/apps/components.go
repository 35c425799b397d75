package apps

import (
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// Component is a component on this machine. The JSON names are a contract with the tools that read
// the output of "dapr components".
type Component struct {
	Name    string `json:"name"`
	Type    string `json:"type"`
	Version string `json:"version"`
	// AppID is the running app that uses the component, or "".
	AppID string `json:"appId"`
	// Status is one of the constants below. Problem says why the status is not ok.
	Status  string `json:"status"`
	Problem string `json:"problem,omitempty"`
}

// The states of a component.
const (
	ComponentOK       = "ok"
	ComponentNotOpen  = "not open"    // calls of the app fail
	ComponentOutdated = "old version" // the new version cannot be opened
	ComponentUnused   = "unused"      // no running app has it
)

// Components returns the components of all running apps, and those in the runtime directory that no
// app uses. They are sorted by name and app.
func Components(l layout.Layout) ([]Component, error) {
	running, err := instances.List(l.Instances())
	if err != nil {
		return nil, err
	}
	var all []Component
	for _, app := range running {
		for _, c := range app.Components {
			status := ComponentOK
			switch {
			case !c.Open:
				status = ComponentNotOpen
			case c.Problem != "":
				status = ComponentOutdated
			}
			all = append(all, Component{c.Name, c.Type, c.Version, app.AppID, status, c.Problem})
		}
	}
	files, err := resource.LoadFolders([]string{l.Components()}, resource.Filter{})
	if errors.Is(err, fs.ErrNotExist) || len(files) > 0 { // "dapr lint" reports mistakes
		err = nil
	}
	for _, c := range resource.Select[*resource.Component](files) {
		if !slices.ContainsFunc(all, func(other Component) bool {
			return other.Name == c.Name() && (other.Type == c.Spec.Type || other.Type == "")
		}) {
			all = append(all, Component{Name: c.Name(), Type: c.Spec.Type, Version: c.Spec.Version, Status: ComponentUnused})
		}
	}
	slices.SortStableFunc(all, func(a, b Component) int { return strings.Compare(a.Name+"\x00"+a.AppID, b.Name+"\x00"+b.AppID) })
	return all, err
}
