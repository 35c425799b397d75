package appstate

import (
	"fmt"
	"os"
)

// scratch is a temporary file, whose errors say how to make room for it.
type scratch struct {
	*os.File

	named bool
}

func newScratch() (*scratch, error) {
	f, err := os.CreateTemp("", "dapr-state-import-")
	if err != nil {
		return nil, explainScratch(err)
	}
	// A file without a name disappears even if the process is killed. Windows cannot remove an open file.
	return &scratch{File: f, named: os.Remove(f.Name()) != nil}, nil
}

func (s *scratch) Write(p []byte) (int, error) {
	n, err := s.File.Write(p)
	return n, explainScratch(err)
}

// discard removes the file. s may be nil.
func (s *scratch) discard() {
	if s == nil {
		return
	}
	_ = s.Close() // nobody needs the content
	if s.named {
		_ = os.Remove(s.Name())
	}
}

func explainScratch(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("use a temporary file: %w; set TMPDIR to a directory with room for the export", err)
}
