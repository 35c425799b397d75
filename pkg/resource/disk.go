package resource

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/hyperdapr/dapr/pkg/textfile"
	"github.com/hyperdapr/dapr/pkg/yamlfile"
)

// Filter selects the resources that an app uses.
type Filter struct {
	AppID string
	// Namespace may be empty, which selects the resources of all namespaces.
	Namespace string
	// AllApps also selects the resources whose scopes lack AppID.
	AllApps bool
}

func (f Filter) accepts(h *Header) bool {
	return (f.AllApps || h.InScope(f.AppID)) && h.InNamespace(f.Namespace)
}

// LoadFolders reads the .yaml and .yml files in the folders, sorted by name, but
// not in their subfolders. It returns the selected resources that can be used.
// The error joins an *Error for each error in the others. Mistakes in resources
// of other apps and namespaces are ignored.
func LoadFolders(folders []string, f Filter) ([]Resource, error) {
	loaded, err := readFolders(folders, f)
	return loaded.Resources, errors.Join(err, join(loaded.Mistakes))
}

const (
	// maxFiles limits the YAML files in the folders of an app.
	maxFiles = 10_000
	// maxResources limits the resources of an app, with those that have mistakes.
	maxResources = 10_000
)

func readFolders(folders []string, f Filter) (Loaded, error) {
	files, err := yamlFiles(folders)
	if len(files) > maxFiles {
		return Loaded{}, fmt.Errorf("resources path: %d YAML files are too many: the limit is %d; move the others away", len(files), maxFiles)
	}
	var loaded Loaded
	first, count := make(map[key]*Header), 0
	for _, file := range files {
		for _, doc := range parseFile(file) {
			if doc.resource != nil && !f.accepts(doc.resource.Head()) {
				continue
			}
			if count++; count > maxResources {
				return Loaded{}, fmt.Errorf("resources path: too many resources: the limit is %d for an app; give them scopes", maxResources)
			}
			if !doc.usable() {
				loaded.refuse(doc)
				continue
			}
			h := doc.resource.Head()
			// Configurations in a folder are alternatives, of which --config names one.
			if other, duplicate := first[h.key()]; duplicate && h.Kind != KindConfiguration {
				loaded.Mistakes = append(loaded.Mistakes, &Error{
					File: file, Line: h.At("metadata.name").Line, Kind: h.Kind, Name: h.Name(), Field: "metadata.name",
					Message: fmt.Sprintf("another %s is also named %q, at %s; rename one of them", h.Kind, h.Name(), other.At("metadata.name")),
				})
				continue
			}
			first[h.key()] = h
			loaded.Resources = append(loaded.Resources, doc.resource)
		}
	}
	return loaded, err
}

func parseFile(file string) []document {
	text, err := textfile.Read(file)
	if err != nil {
		return []document{{errs: []*Error{unreadable(file, err)}}}
	}
	return parse(file, text, "")
}

func yamlFiles(folders []string) ([]string, error) {
	var files []string
	var errs []error
	for i, folder := range folders {
		if HasFolder(folders[:i], folder) {
			continue
		}
		found, _, err := yamlfile.List(folder)
		if info, statErr := os.Stat(folder); statErr != nil {
			err = statErr
		} else if !info.IsDir() {
			err = fmt.Errorf("%s is a file; use the folder that contains it", folder)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("resources path: %w", err))
		}
		files = append(files, found...)
	}
	return files, errors.Join(errs...)
}

// HasFolder reports whether one of the paths leads to the folder, maybe through a link.
func HasFolder(paths []string, folder string) bool {
	info, err := os.Stat(folder)
	return err == nil && slices.ContainsFunc(paths, func(path string) bool {
		other, err := os.Stat(path)
		return err == nil && os.SameFile(info, other)
	})
}
