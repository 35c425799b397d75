package lint

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/pathsetting"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// checkPaths checks the settings that have paths. The files and directories that a sidecar would not find are no errors,
// because a build or a volume can add them later.
func (c *checker) checkPaths(component *resource.Component) {
	for i, item := range component.Spec.Metadata {
		if item.Value != nil {
			c.checkPath(component, fmt.Sprintf("spec.metadata[%d].value", i), component.Spec.Type, item.Name, string(*item.Value))
		}
	}
}

// checkResolverPaths is checkPaths for the name resolution.
func (c *checker) checkResolverPaths(config *resource.Configuration) {
	choice := config.Spec.NameResolution
	given, _ := choice.Configuration.(map[string]any)
	texts := pathsetting.Texts(given)
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		c.checkPath(config, "spec.nameResolution.configuration."+name, "nameresolution."+choice.Component, name, texts[name])
	}
}

func (c *checker) checkPath(r resource.Resource, field, typ, name, value string) {
	h := r.Head()
	component, _ := r.(*resource.Component)
	if len(pathsetting.In(typ, name, value)) == 0 {
		return
	}
	for _, u := range c.users(h) {
		own := value
		if u.app != "" {
			own = strings.ReplaceAll(value, "{appID}", u.app)
		}
		resolved, warning, err := pathsetting.Base{Home: c.home, Dir: u.dir}.Resolve(typ, name, own)
		switch {
		case errors.Is(err, pathsetting.ErrNoHome): // the sidecar's environment may have one
			continue
		case err != nil:
			c.found(h, field, component != nil && component.Spec.IgnoreErrors, "%v", []any{err})
			continue
		case c.forCluster(h): // the pod has other files
			continue
		case warning != "":
			c.warning(h, field, "%s", warning)
		}
		for _, path := range pathsetting.In(typ, name, resolved) {
			isSecretsFile := strings.EqualFold(typ, "secretstores.local.file")
			mayBeMissing := isSecretsFile && isOptional(component)
			if problem := pathProblem(path, u, h.Source.File); problem != "" && !mayBeMissing {
				c.warning(h, field, "%s: %s", name, problem)
			} else if isSecretsFile {
				c.secretsOf(component, short(u.dir))
			}
		}
	}
}

// users returns the apps that load a resource. If no run file has its directory, "dapr run" is assumed to start in the
// current one.
func (c *checker) users(h *resource.Header) []use {
	if !slices.ContainsFunc(c.uses, func(u use) bool { return slices.Contains(u.dirs, c.dirOf(h.Source.File)) }) {
		return []use{{dir: "."}}
	}
	return slices.DeleteFunc(slices.Clone(c.uses), func(u use) bool { return !c.loads(u, h) })
}

// hasTemplate matches what a sidecar replaces, such as {podName}, and what a program before it does, such as ${HOME}.
var hasTemplate = regexp.MustCompile(`\{.*\}`)

// pathProblem says why an app cannot open a path in a resource file, or returns "".
func pathProblem(p pathsetting.Path, u use, file string) string {
	path, directory := p.Name, p.Need != pathsetting.File
	if p.Need == pathsetting.Parent {
		path = filepath.Dir(path)
	}
	if p.Need == pathsetting.Nothing || path == "" || hasTemplate.MatchString(path) {
		return ""
	}
	if u.inProject && filepath.Join(u.dir, path) == runfile.DataDir(u.dir) { // "dapr run" creates it
		return ""
	}
	full := path
	if !filepath.IsAbs(path) {
		full = short(filepath.Join(u.dir, path))
	}
	info, err := os.Stat(full)
	switch {
	case err == nil && info.IsDir() == directory:
		return ""
	case err == nil && directory:
		return full + " is a file, but must be a directory"
	case err == nil:
		return full + " is a directory, but must be a file"
	case p.MayBeSecret && !strings.Contains(path, "."): // it may be a key, which no message shows
		return "the value names no file that exists"
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Sprintf("%s cannot be opened: %v", full, textfile.Cause(err))
	}
	return full + " does not exist" + pathHint(path, u, file)
}

// pathHint says where a path is looked up, and what the user may have meant.
func pathHint(path string, u use, file string) string {
	switch {
	case filepath.IsAbs(path):
		return ""
	case strings.HasPrefix(path, "~"), strings.HasPrefix(path, "$"):
		return "; a sidecar expands only ~/, and no variables, so write the whole path"
	}
	hint := `; the path is relative to the directory in which "dapr run" starts`
	switch {
	case u.inProject:
		hint = "; the path is relative to the directory of the run file"
	case u.app != "":
		hint = "; the path is relative to the directory of the app " + u.app
	}
	for _, base := range []string{filepath.Dir(file), filepath.Join(filepath.Dir(file), ".."), "."} {
		meant := filepath.Join(base, path)
		if _, err := os.Stat(meant); err != nil {
			continue
		}
		if relative, err := filepath.Rel(realPath(u.dir), realPath(meant)); err == nil {
			return hint + "; did you mean " + filepath.ToSlash(relative) + "?"
		}
	}
	return hint
}
