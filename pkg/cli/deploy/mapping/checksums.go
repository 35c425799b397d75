package mapping

import (
	"crypto/sha256"
	"encoding/hex"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// Checksums returns one for each file that all environments are mapped from, by its path from the run file: the run file
// itself, the resources, the Configurations, and the Dockerfiles, which decide commands and ports. They are the same on
// each machine and with each line ending, and cover no file of secrets.
func (p *Project) Checksums(file *runfile.File) map[string]string {
	paths := []string{file.Path}
	for _, app := range file.Apps {
		paths = append(paths, app.Config)
		for _, dir := range app.ResourcesPaths {
			found, _, _ := yamlfile.List(dir) // Of has reported an unreadable directory.
			paths = append(paths, found...)
		}
	}
	for _, build := range p.Builds {
		paths = append(paths, build.Dockerfile)
	}
	sums := make(map[string]string)
	for _, path := range paths {
		relative, relativeErr := filepath.Rel(p.Dir, path)
		name := filepath.ToSlash(relative)
		isOfMachine := !filepath.IsLocal(relative) && slices.Contains(strings.Split(name, "/"), layout.FolderName)
		text, err := textfile.Read(path)
		if relativeErr == nil && err == nil && !isOfMachine {
			sum := sha256.Sum256(text)
			sums[name] = hex.EncodeToString(sum[:8])
		}
	}
	return sums
}
