package resource

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// Filter selects the resources that an app uses.
type Filter struct {
	AppID string
	// Namespace may be empty, which selects the resources of all namespaces.
	Namespace string
	// AllApps also selects the resources whose scopes lack AppID.
	AllApps bool
	// PoliciesOfAllNamespaces also selects the WorkflowAccessPolicies that name another namespace. It is for a project,
	// whose files cannot know the namespace in which its apps run.
	PoliciesOfAllNamespaces bool
}

func (f Filter) accepts(h *Header) bool {
	anyNamespace := f.PoliciesOfAllNamespaces && h.Kind == KindWorkflowAccessPolicy
	return (f.AllApps || h.InScope(f.AppID)) && (anyNamespace || h.InNamespace(f.Namespace))
}

// LoadFolders reads the .yaml and .yml files in the directories, sorted by name, but
// not in their subdirectories. It returns the selected resources that can be used.
// The error joins an *Error for each error in the others. Mistakes in resources
// of other apps and namespaces are ignored. A default of "dapr init" yields to any other
// resource of the same kind and name, and to any other state store for actors.
func LoadFolders(dirs []string, f Filter) ([]Resource, error) {
	loaded, err := readDirs(dirs, f)
	return loaded.Resources, errors.Join(err, join(loaded.Mistakes))
}

const (
	// maxFiles limits the YAML files in the directories of an app.
	maxFiles = 10_000
	// maxResources limits the resources of an app, with those that have mistakes.
	maxResources = 10_000
)

func readDirs(dirs []string, f Filter) (Loaded, error) {
	files, err := yamlFiles(dirs)
	if len(files) > maxFiles {
		return Loaded{}, fmt.Errorf("resources path: %d YAML files are too many: the limit is %d; move the others away", len(files), maxFiles)
	}
	var loaded Loaded
	first, count := make(map[key]*Header), 0
	for _, file := range files {
		docs, text := parseFile(file)
		isDefault := defaults.IsFile(file)
		for _, doc := range docs {
			if doc.resource != nil && !f.accepts(doc.resource.Head()) {
				continue
			}
			if doc.resource != nil && isDefault && loaded.yield(doc.resource) {
				continue
			}
			if count++; count > maxResources {
				return Loaded{}, fmt.Errorf("resources path: too many resources: the limit is %d for an app; give them scopes", maxResources)
			}
			if !doc.usable() {
				loaded.refuse(doc, text)
				continue
			}
			h := doc.resource.Head()
			// Configurations in a directory are alternatives, of which --config names one.
			if other, duplicate := first[h.key()]; duplicate && h.Kind != KindConfiguration {
				doc.errs = []*Error{{
					File: file, Line: h.At("metadata.name").Line, Kind: h.Kind, Name: h.Name(), Field: "metadata.name",
					Message: fmt.Sprintf("another %s is also named %q, at %s; rename one of them", h.Kind, h.Name(), other.At("metadata.name")),
				}}
				loaded.refuse(doc, text)
				continue
			}
			first[h.key()] = h
			loaded.Resources = append(loaded.Resources, doc.resource)
		}
	}
	return loaded, err
}

func parseFile(file string) (_ []document, text []byte) {
	data, err := textfile.ReadRaw(file)
	if err != nil {
		doc := document{errs: []*Error{unreadable(file, err)}}
		if _, err := os.Lstat(file); !errors.Is(err, fs.ErrNotExist) { // nothing says that the file has no policy
			asPolicy(doc.errs)
		}
		return []document{doc}, nil
	}
	text, err = textfile.Decode(data)
	if err != nil {
		return []document{unparsed(data, unreadable(file, err))}, nil
	}
	return parse(file, text, ""), text
}

// yamlFiles returns the defaults last.
func yamlFiles(dirs []string) ([]string, error) {
	var files, defaultFiles []string
	var errs []error
	for i, directory := range dirs {
		if HasFolder(dirs[:i], directory) {
			continue
		}
		found, _, err := yamlfile.List(directory)
		if info, statErr := os.Stat(directory); statErr != nil {
			err = statErr
		} else if !info.IsDir() {
			err = fmt.Errorf("%s is a file; use the directory that contains it", directory)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("resources path: %w", err))
		}
		for _, file := range found {
			if defaults.IsFile(file) {
				defaultFiles = append(defaultFiles, file)
			} else {
				files = append(files, file)
			}
		}
	}
	return append(files, defaultFiles...), errors.Join(errs...)
}

// HasFolder reports whether one of the paths leads to the directory, maybe through a link.
func HasFolder(paths []string, directory string) bool {
	info, err := os.Stat(directory)
	return err == nil && slices.ContainsFunc(paths, func(path string) bool {
		other, err := os.Stat(path)
		return err == nil && os.SameFile(info, other)
	})
}
