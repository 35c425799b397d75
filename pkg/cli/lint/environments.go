package lint

import (
	"path/filepath"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/environment"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
)

// Environment has the absolute paths of an environment's directory and of its project's run file.
type Environment struct{ Dir, RunFile string }

// environmentOf returns the environment to which a file belongs. A directory without a run file beside it has none.
func environmentOf(path string) (_ Environment, found bool) {
	absolute, _ := filepath.Abs(path) // Without a working directory, no file could be read.
	dir := environment.DirOf(absolute)
	if dir == "" {
		return Environment{}, false
	}
	project := filepath.Dir(filepath.Dir(dir))
	runFile := runfile.Nearest(project)
	return Environment{Dir: dir, RunFile: runFile}, filepath.Dir(runFile) == project
}

// noteEnvironments lists the environments that have a file among those to read. Their own files are left to the caller.
func (c *checker) noteEnvironments() {
	for _, f := range c.files {
		e, found := environmentOf(f.path)
		if !found {
			continue
		}
		if !slices.Contains(c.result.Environments, e) {
			c.result.Environments = append(c.result.Environments, e)
		}
		if filepath.Base(f.path) == environment.FileName {
			f.done = true
			c.result.Files++
		}
	}
}

// AddOfEnvironment adds each mistake of a joined error about the environment in a directory.
func (r *Result) AddOfEnvironment(dir string, err error) {
	first := len(r.Mistakes)
	r.add(filepath.Join(dir, environment.FileName), err)
	for _, m := range r.Mistakes[first:] {
		m.File = short(m.File)
	}
}
