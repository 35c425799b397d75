package digest

import (
	"bytes"
	"os"

	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// fileWatch notices when the content of a file changes.
type fileWatch struct {
	// path is "" unless it names a regular file. Reading a pipe a second time could block.
	path string
	// first is the content at the start, and last that of the last check.
	first, last []byte
}

func newFileWatch(path string) *fileWatch {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return new(fileWatch)
	}
	text, _ := textfile.Read(path) // the run has just read it
	return &fileWatch{path: path, first: text, last: text}
}

// hasChanged reports each new content once, unless it is the first one again.
func (w *fileWatch) hasChanged() bool {
	if w.path == "" {
		return false
	}
	text, _ := textfile.Read(w.path)
	if len(text) == 0 || bytes.Equal(text, w.last) { // an editor may be replacing the file
		return false
	}
	w.last = text
	return !bytes.Equal(text, w.first)
}
