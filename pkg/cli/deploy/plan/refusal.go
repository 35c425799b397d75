package plan

import "strings"

// RefusalError lists all obstacles of a project.
type RefusalError struct {
	// Obstacles has one line for each, with its fix.
	Obstacles []string
}

// Multiline implements printable.Multiline.
func (*RefusalError) Multiline() {}

func (e *RefusalError) Error() string {
	return "the project cannot be deployed:\n  " + strings.Join(e.Obstacles, "\n  ")
}
