package mapping

import (
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/dockerfile"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
)

// finishBuilds offers the lines that keep private files out of the images, and so out of the registry.
func (p *Project) finishBuilds(file *runfile.File) {
	known := p.privateFiles(file)
	for _, name := range slices.Sorted(maps.Keys(p.Builds)) {
		isBuilt := func(app runfile.App) bool {
			return p.Values.Apps[app.AppID].Build == name && p.givenTo(app).Image == ""
		}
		if p.options.Given.Images[name] == "" && slices.ContainsFunc(p.apps, isBuilt) {
			p.checkContext(p.Builds[name], known)
		}
	}
}

// checkContext checks each ignore file, because an export may be built by any engine.
func (p *Project) checkContext(b Build, known []private) {
	context := resolved(b.Context)
	for _, file := range dockerfile.IgnoreFiles(b.Dockerfile, b.Context) {
		ignore, err := dockerfile.ReadIgnore(file, p.addedTo(file))
		if err != nil {
			p.refuse("%v", err)
			continue
		}
		var lines []string
		for _, one := range slices.Concat(known, privateBelow(context, ignore)) {
			below := dockerfile.Below(context, one.path)
			if !dockerfile.Contains(context, one.path) || ignore.Excludes(below) {
				continue
			}
			// A whole directory is excluded, unless the build needs something in it.
			excluded := dockerfile.Below(context, one.dir)
			if one.dir == "" || one.dir == context || !dockerfile.Contains(context, one.dir) || namesPartOf(b.stage, excluded) {
				excluded = below
			}
			if namesPartOf(b.stage, excluded) {
				p.refuse("%s copies %s into the image, which everyone who may pull it can read: remove that COPY, and add the line %q to %s", b.Dockerfile, one.path, below, file)
				continue
			}
			lines = append(lines, dockerfile.Pattern(excluded))
		}
		if len(lines) > 0 {
			slices.Sort(lines)
			p.offerLines(file, slices.Compact(lines), "The build could copy secrets, local data or values into the image")
		}
	}
}

// namesPartOf reports whether a COPY has a path, or something below it, as its source.
func namesPartOf(stage *dockerfile.Stage, path string) bool {
	return slices.ContainsFunc(stage.Sources, func(source string) bool { return strings.HasPrefix(source+"/", path+"/") })
}

// privateBelow returns what our commands have left in a context: the data and logs of runs, dumps, and the secrets of exports.
func privateBelow(context string, ignore *dockerfile.Ignore) (found []private) {
	// A directory that cannot be read fails the build, unless it is excluded.
	_ = filepath.WalkDir(context, func(path string, entry fs.DirEntry, _ error) error {
		switch {
		case entry == nil:
			return nil
		case !entry.IsDir():
			if slices.Contains(dumpEndings, filepath.Ext(path)) {
				found = append(found, private{path: path})
			}
		case slices.Contains([]string{".git", "node_modules", ".venv"}, entry.Name()):
			return filepath.SkipDir
		case path != context && ignore.ExcludesAll(dockerfile.Below(context, path)):
			return filepath.SkipDir
		case entry.Name() == localDir:
			found = append(found, filesIn(path, func(file string) bool { return !isResourceFile(file) || hasInlineSecret(file) })...)
			return filepath.SkipDir
		case layout.Exists(filepath.Join(path, exportRecord)):
			found = append(found, filesIn(path, func(file string) bool { return filepath.Base(file) == ".env" || hasInlineSecret(file) })...)
		}
		return nil
	})
	return found
}
