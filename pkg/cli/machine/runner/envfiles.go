package runner

import (
	"slices"
	"strings"
)

// EnvFiles has the variables that a run file gives an app with envFiles, in the form of os.Environ.
type EnvFiles struct {
	// First has those with which the sidecar starts.
	First []string
	// Read returns them as the envFiles are now.
	Read func() ([]string, error)
}

// apply returns env with the variables as they are now, and the sorted names of those that differ from First.
func (f *EnvFiles) apply(env []string) (current, changed []string, err error) {
	now, err := f.Read()
	if err != nil {
		return env, nil, err
	}
	removed := without(f.First, now)
	added := without(now, f.First)
	for _, variable := range slices.Concat(removed, added) {
		name, _, _ := strings.Cut(variable, "=")
		changed = append(changed, name)
	}
	slices.Sort(changed)
	return append(without(env, removed), added...), slices.Compact(changed), nil
}

func without(all, unwanted []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(variable string) bool { return slices.Contains(unwanted, variable) })
}

// currentAppEnv returns the environment for a start of the app, and tells the user what its envFiles have changed.
func (r *run) currentAppEnv() []string {
	if r.EnvFiles == nil {
		return r.appEnv(r.ports)
	}
	current := r.RunOptions
	env, changed, err := r.EnvFiles.apply(r.Env)
	current.Env = env
	switch {
	case err != nil:
		r.warn("the app gets the variables of its first start: " + err.Error())
	case len(changed) > 0:
		r.say(r.Report.Info, `%sThe app gets the new values of %s. Its sidecar keeps the old ones until the next "dapr run"`, r.label, strings.Join(changed, ", "))
	}
	return current.appEnv(r.ports)
}
