package lint

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// origin says why a file is read. The higher it is, the surer it is that the file is meant for Dapr.
type origin int

const (
	below  origin = iota // in a subdirectory of a directory that the user has named
	inside               // in a directory that the user has named
	loaded               // in a resources path of a run file
	named
)

// file is a YAML file that may have resources.
type file struct {
	path   string
	origin origin
	done   bool
	// env has the variables of the apps in run files whose Configuration this is. Those of the first app count.
	env []string
}

// read reads the run files and the resources in the paths, and the files that the run files refer to.
func (c *checker) read(paths []string) error {
	var plain []string // dirs without a run file, which the user may pass as a resources path
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		if !info.IsDir() {
			c.note(path, named)
			continue
		}
		if c.walk(path, inside); filepath.Clean(path) != "." {
			plain = append(plain, path)
		}
	}
	c.noteEnvironments()
	for _, f := range slices.Clone(c.files) {
		if text, err := textfile.Read(f.path); err == nil && !f.done && isRunFile(f, text) {
			c.readRunFile(f)
			plain = nil
		}
	}
	c.readResources()
	selfHosted := func(h *resource.Header) bool { return !c.forCluster(h) }
	c.result.Mistakes = append(c.result.Mistakes, resource.CheckSubfolders(append(plain, c.resourcesPaths...), selfHosted)...)
	return nil
}

// walk notes the files in a directory and below it. It follows links, but enters no directory twice.
func (c *checker) walk(directory string, o origin) {
	if place := realPath(directory); !c.walked[place] {
		c.walked[place] = true
		for _, subdir := range c.list(directory, o) {
			if !resource.IsForeignFolder(subdir) {
				c.walk(subdir, below)
			}
		}
	}
}

// list notes the files in a directory, and returns its subdirectories.
func (c *checker) list(directory string, o origin) []string {
	files, subdirs, err := yamlfile.List(directory)
	if err != nil {
		c.result.add(directory, cannotRead(err))
	}
	for _, path := range files {
		c.note(path, o)
	}
	return subdirs
}

// note returns the file with the path. A link to a file is a file of its own, as it is for a sidecar.
func (c *checker) note(path string, o origin) *file {
	place := filepath.Join(c.dirOf(path), filepath.Base(path))
	f := c.byPlace[place]
	if f == nil {
		f = &file{path: path}
		c.byPlace[place], c.files = f, append(c.files, f)
	}
	f.origin = max(f.origin, o)
	return f
}

// dirOf returns the directory of a file, in the same spelling for all paths that lead to it.
func (c *checker) dirOf(path string) string {
	directory := filepath.Dir(path)
	if c.realPaths[directory] == "" {
		c.realPaths[directory] = realPath(directory)
	}
	return c.realPaths[directory]
}

func realPath(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	return path
}

// short returns an absolute path relative to the current directory, if it is inside.
func short(path string) string {
	if current, err := os.Getwd(); err == nil {
		if relative, err := filepath.Rel(current, path); err == nil && filepath.IsLocal(relative) {
			return relative
		}
	}
	return path
}

var (
	hasApps          = regexp.MustCompile(`(?mi)(^|[{,])\s*["']?apps["']?\s*:`)
	hasAppKeys       = regexp.MustCompile(`(?i)\bappDirPath["']?\s*:|(?m:^apps:)(?s:.*)\bappID\s*:`)
	hasGroup         = regexp.MustCompile(`(?i)apiVersion["']?\s*:\s*["']?dapr\.io/`)
	hasConfiguration = regexp.MustCompile(`\bkind["']?\s*:\s*["']?Configuration\b`)
	// hasAction matches the action of a template outside of quotes and comments.
	hasAction = regexp.MustCompile(`(?m)^[^"'#\n]*\{\{`)
)

// isRunFile tells a run file from resources, and from files of other programs that have apps too.
func isRunFile(f *file, text []byte) bool {
	name := filepath.Base(f.path)
	usual := strings.EqualFold(strings.TrimSuffix(name, filepath.Ext(name)), "dapr")
	hasWord := bytes.Contains(bytes.ToLower(text), []byte("app")) // far quicker than the expressions
	if !hasWord || hasGroup.Match(text) || f.origin != named && hasAction.Match(text) {
		return false
	}
	return hasAppKeys.Match(text) || (usual || f.origin == named) && hasApps.Match(text)
}

func (c *checker) readRunFile(f *file) {
	f.done = true
	c.result.Files++
	run, err := runfile.Source{Path: f.path, Home: c.home}.Read(nil)
	if c.result.add(f.path, err); run == nil {
		return
	}
	c.result.Mistakes = append(c.result.Mistakes, run.Warnings...)
	for _, app := range run.Apps {
		use := use{
			app: app.AppID, dir: app.ComponentDir(), inProject: run.ProjectDir != "",
			protocol: cmp.Or(app.AppProtocol, "http"), noPort: app.AppPort <= 0 && !app.FreeAppPort,
		}
		for _, directory := range app.ResourcesPaths {
			use.dirs = append(use.dirs, realPath(directory))
			if directory = short(directory); !slices.Contains(c.resourcesPaths, directory) {
				c.resourcesPaths = append(c.resourcesPaths, directory)
				c.list(directory, loaded)
			}
		}
		if app.Config != "" {
			use.config = realPath(app.Config)
			c.readConfiguration(c.note(short(app.Config), loaded), app.Env)
		}
		c.uses = append(c.uses, use)
	}
}

// readConfiguration reads the Configuration of an app, which needs no kind.
func (c *checker) readConfiguration(f *file, env []string) {
	if f.done {
		return
	}
	f.env = slices.Concat(env, f.env)
	text, _ := c.text(f) // LoadConfiguration reports the error
	if found, _ := resource.Parse(f.path, text); len(resource.Select[*resource.Configuration](found)) > 0 {
		return // readResources reads it, with the other resources of the file
	}
	f.done = true
	c.result.Files++
	config, err := resource.LoadConfiguration(resource.EnvIn(c.env, f.env), f.path)
	if c.result.add(f.path, err); config != nil {
		c.resources = append(c.resources, config)
	}
}

// text reads a file. Sidecars insert variables only into Configurations.
func (c *checker) text(f *file) ([]byte, error) {
	text, err := textfile.Read(f.path)
	if hasConfiguration.Match(text) {
		text = resource.InsertEnv(text, resource.EnvIn(c.env, f.env))
	}
	return text, err
}

// readResources reads the files that are no run files. A file that does not name the group of Dapr can
// belong to another program, so its mistakes count only in a directory that a sidecar may load.
func (c *checker) readResources() {
	type doubt struct {
		*file
		err error
	}
	var doubts []doubt
	hasResources := make(map[string]bool)
	for _, f := range c.files {
		if f.done {
			continue
		}
		text, readErr := c.text(f)
		c.readManifest(f.path, text)
		found, err := resource.Parse(f.path, text)
		sure := f.origin >= loaded || len(found) > 0 || err != nil && hasGroup.Match(text)
		if readErr != nil {
			_, noAccess := errors.AsType[*fs.PathError](readErr)
			err, sure = cannotRead(readErr), noAccess || f.origin >= inside
		}
		switch {
		case f.origin < loaded && isTemplate(f.path, text, err):
		case len(found) == 0 && err == nil && f.origin == named:
			c.result.Files++
			c.result.add(f.path, errors.New("has no resource of the group dapr.io, and no apps"))
		case len(found) == 0 && err == nil:
		case sure:
			c.result.Files++
			c.resources = append(c.resources, found...)
			c.result.add(f.path, err)
			hasResources[filepath.Dir(f.path)] = true
		default:
			doubts = append(doubts, doubt{f, err})
		}
	}
	nothingElse := c.result.Files == 0
	for _, d := range doubts {
		if hasResources[filepath.Dir(d.path)] || d.origin == inside && nothingElse {
			c.result.Files++
			c.result.add(d.path, d.err)
		}
	}
}

// isTemplate reports whether a program such as Helm makes the real file. err is the result of parsing it.
func isTemplate(path string, text []byte, err error) bool {
	inChart := slices.Contains(strings.Split(filepath.ToSlash(path), "/"), "templates")
	return bytes.Contains(text, []byte("{{")) && (inChart || err != nil && hasAction.Match(text))
}

func cannotRead(err error) error { return fmt.Errorf("cannot be read: %w", textfile.Cause(err)) }
