package runfile

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
)

// maxSteps is the largest number of steps in a run file.
const maxSteps = 100

// step has the fields of one step.
type step struct {
	Name    string   `json:"name"`
	Command []string `json:"command"`
	Watch   list     `json:"watch"`
}

// steps turns the fields of the steps into runner.Steps. They run in dir, with the variables of the section "common".
func (r *reader) steps(dir string, written []step, common shared) (all []runner.Step) {
	if len(written) > maxSteps {
		r.Problem("steps", "%d steps are too many: the limit is %d; join some in a script", len(written), maxSteps)
		return nil
	}
	var env []string
	for _, name := range slices.Sorted(maps.Keys(common.Env)) {
		env = append(env, name+"="+common.Env[name])
	}
	for i, s := range written {
		field := fmt.Sprintf("steps[%d]", i)
		r.Require(field+".name", s.Name != "")
		r.Require(field+".command", len(s.Command) > 0)
		one := runner.Step{Name: s.Name, Command: s.Command, Dir: dir, Env: env}
		for j, path := range s.Watch.paths(dir) {
			if path = r.path(fmt.Sprintf("%s.watch[%d]", field, j), dir, strings.TrimSpace(path), false); path != "" {
				one.Watch = append(one.Watch, path)
			}
		}
		all = append(all, one)
	}
	return all
}
