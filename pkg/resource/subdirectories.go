package resource

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
)

// maxSearched limits the subdirectories and files that CheckSubfolders reads below one directory, which can be
// that of a whole project.
const maxSearched = 200

// CheckSubfolders returns a warning for each of the directories that has resources in a subdirectory, unless
// that is one of the directories too. Only the resources count that matters accepts.
func CheckSubfolders(dirs []string, matters func(*Header) bool) []*Error {
	var warnings []*Error
	for _, directory := range dirs {
		if file := firstBelow(directory, dirs, matters); file != "" {
			warnings = append(warnings, &Error{File: directory, Harmless: true, Message: fmt.Sprintf(
				"a sidecar does not load the resources in subdirectories, such as %s; move them up, or use %s as a resources path", file, filepath.Dir(file))})
		}
	}
	return warnings
}

// firstBelow returns a file with a resource in a subdirectory that is not among the loaded ones, or "".
func firstBelow(directory string, loaded []string, matters func(*Header) bool) string {
	isMissed := func(doc document) bool {
		return doc.resource != nil && doc.resource.Head().Kind != KindConfiguration && matters(doc.resource.Head())
	}
	_, queue, _ := yamlfile.List(directory) // loading the directory reports the error
	for left := maxSearched; len(queue) > 0 && left > 0; left-- {
		next := queue[0]
		if queue = queue[1:]; IsForeignFolder(next) || HasFolder(loaded, next) {
			continue
		}
		files, below, _ := yamlfile.List(next)
		for _, file := range files[:min(len(files), left)] {
			if docs, _ := parseFile(file); slices.ContainsFunc(docs, isMissed) {
				return file
			}
		}
		left -= len(files)
		queue = append(queue, below...)
	}
	return ""
}

// IsForeignFolder reports whether a search for resources skips a subdirectory, because it has the files of
// other programs. Hidden directories with names such as .dapr and .components have resources.
func IsForeignFolder(path string) bool {
	name := strings.ToLower(filepath.Base(path))
	ours := strings.Contains(name, "dapr") || strings.Contains(name, "component") || strings.Contains(name, "resource")
	return strings.HasPrefix(name, ".") && !ours || name == "node_modules" || name == "vendor"
}
