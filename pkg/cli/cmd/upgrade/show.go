package upgrade

import (
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
)

// show prints a plan.
func show(p *cmdutil.Printer, plan *installer.UpgradePlan) {
	if plan.From == plan.To {
		p.Info("Plan: change the settings of version %s in the namespace %s", plan.From, plan.Namespace)
	} else {
		p.Info("Plan: change version %s to %s in the namespace %s", plan.From, plan.To, plan.Namespace)
	}
	for _, line := range images(plan.Images) {
		p.Info("%s", line)
	}
	for _, line := range byAction(definitions(plan.CRDs), "CustomResourceDefinitions") {
		p.Info("%s", line)
	}
	for _, line := range byAction(plan.Objects, "Objects") {
		p.Info("%s", line)
	}
	for _, name := range plan.Recreated {
		p.Info("Created again while its pods keep running, because an immutable field changes: StatefulSet %s", name)
	}
	for _, pause := range plan.Pauses {
		p.Warning("%s", pause)
	}
	if len(plan.Pauses) == 0 {
		p.Info("No work of the apps pauses")
	}
	for _, warning := range plan.Warnings {
		p.Warning("%s", warning)
	}
	switch {
	case plan.Downgrade:
		p.Warning("Version %s is older: the CustomResourceDefinitions are not changed, and version %s ignores fields that it does not know", plan.To, plan.To)
	case len(byAction(definitions(plan.CRDs), "")) > 0:
		p.Warning("A rollback does not restore the old CustomResourceDefinitions")
	}
}

// images returns a line for each old and new image, with the objects that use it.
func images(changes []installer.ImageChange) []string {
	var order []string
	of := make(map[string][]string)
	for _, c := range changes {
		pair := fmt.Sprintf("Image %s changes to %s", c.From, c.To)
		if of[pair] == nil {
			order = append(order, pair)
		}
		of[pair] = append(of[pair], c.Of)
	}
	var lines []string
	for _, pair := range order {
		lines = append(lines, pair+": "+strings.Join(of[pair], ", "))
	}
	return lines
}

// definitions converts the changes for byAction.
func definitions(changes []kubernetes.CRDChange) []installer.ObjectChange {
	var objects []installer.ObjectChange
	for _, c := range changes {
		objects = append(objects, installer.ObjectChange{
			Action: c.Action, Name: fmt.Sprintf("%s (%s)", c.Name, strings.Join(c.Versions, ", ")),
		})
	}
	return objects
}

// byAction returns a line for each kind of change, with the names of the objects.
func byAction(changes []installer.ObjectChange, what string) []string {
	var lines []string
	for _, action := range []string{kubernetes.Create, kubernetes.Change, kubernetes.Delete} {
		var names []string
		for _, c := range changes {
			if c.Action == action {
				names = append(names, strings.TrimSpace(c.Kind+" "+c.Name))
			}
		}
		if len(names) > 0 {
			lines = append(lines, fmt.Sprintf("%s to %s: %s", what, action, strings.Join(names, ", ")))
		}
	}
	return lines
}
