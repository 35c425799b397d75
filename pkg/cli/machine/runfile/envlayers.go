package runfile

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/text/envfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// envLayer has the sources of the variables of one app, or of the section "common".
type envLayer struct {
	// files has absolute paths. written has the field env, which overrides them.
	files   []string
	written map[string]string
}

// envFilesOf lets each start of an app read its envFiles again. A later layer overrides an earlier one. The result is nil
// if there is no such file.
func (r *reader) envFilesOf(first []string, layers ...envLayer) *runner.EnvFiles {
	if !slices.ContainsFunc(layers, func(l envLayer) bool { return len(l.files) > 0 }) {
		return nil
	}
	lookup := r.lookup
	return &runner.EnvFiles{First: slices.Clone(first), Read: func() ([]string, error) {
		all := make(map[string]string)
		for _, l := range layers {
			variables, err := l.read(lookup)
			if err != nil {
				return nil, err
			}
			maps.Copy(all, variables)
		}
		return asEnviron(all), nil
	}}
}

func (l envLayer) read(lookup func(string) (string, bool)) (map[string]string, error) {
	variables := make(map[string]string)
	for _, path := range l.files {
		if _, err := readEnvFile(path, lookup, variables); err != nil {
			return nil, err
		}
	}
	maps.Copy(variables, l.written)
	return variables, nil
}

// readEnvFile adds the variables in a file.
func readEnvFile(path string, lookup func(string) (string, bool), to map[string]string) ([]envfile.Problem, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	warnings, err := envfile.Parse(string(text), lookup, to)
	if err != nil {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return warnings, err
}

func asEnviron(variables map[string]string) (env []string) {
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		env = append(env, name+"="+variables[name])
	}
	return env
}
