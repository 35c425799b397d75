package layout

import (
	"os"
	"path/filepath"
)

// Projects is the directory that has a file for the namespace of each isolated project.
func (l Layout) Projects() string { return filepath.Join(l.Data(), "projects") }

// ForNamespace returns the layout with which the logs of a namespace are written and read. Each isolated project has
// its own logs, and all other namespaces share theirs.
func (l Layout) ForNamespace(namespace string) Layout {
	l.project = ""
	info, err := os.Stat(filepath.Join(l.Projects(), namespace))
	if err == nil && info.Mode().IsRegular() && info.Name() == namespace {
		l.project = namespace
	}
	return l
}

// Project returns the namespace given to ForNamespace if that is an isolated project's, and otherwise "".
func (l Layout) Project() string { return l.project }
