package mapping

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
	"github.com/hyperdapr/dapr/pkg/textfile"
)

// checkContexts refuses the files with secrets that "COPY . ." would put into an image, and so into the registry.
func (p *Project) checkContexts(envFiles []string) {
	secrets := slices.Clone(envFiles)
	for _, file := range p.SecretFiles {
		secrets = append(secrets, file.Path)
	}
	slices.Sort(secrets)
	for _, dir := range slices.Sorted(maps.Values(p.Builds)) {
		ignoreFile := filepath.Join(dir, ".dockerignore")
		for _, secret := range secrets {
			below, err := filepath.Rel(dir, secret)
			if err != nil || !filepath.IsLocal(below) || !layout.Exists(secret) {
				continue
			}
			ignored, err := isIgnored(ignoreFile, below)
			switch {
			case err != nil:
				p.refuse("%s: %v", ignoreFile, err)
			case !ignored:
				p.refuse("the build could copy the secrets of %s into the image: add the line %q to %s", secret, filepath.ToSlash(below), ignoreFile)
			}
		}
	}
}

// isIgnored reports whether a .dockerignore, which need not exist, excludes a relative path.
func isIgnored(ignoreFile, path string) (bool, error) {
	text, err := textfile.Read(ignoreFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	patterns, err := ignorefile.ReadAll(bytes.NewReader(text))
	if err != nil {
		return false, err
	}
	return patternmatcher.MatchesOrParentMatches(path, patterns)
}
