package resource

import (
	"os"
	"path/filepath"
	"strings"
)

// Sockets is the directory with the unix domain sockets of pluggable components, which are programs of their
// own. The file orders.sock is the socket of the types state.orders, pubsub.orders and so on.
type Sockets struct {
	Folder string
	// Chosen says that the user has named the directory, and not only uses the default. Then the
	// programs of other users may serve components there: the user decides who can write to the directory.
	Chosen bool
	// MaxMessage is the size of the largest message that a component may send, in bytes.
	MaxMessage int
}

// Exist reports whether the directory exists.
func (s *Sockets) Exist() bool {
	info, err := os.Stat(s.Folder)
	return err == nil && info.IsDir()
}

// Find returns the path of the socket for a type of components. It returns "" if there is none.
func (s *Sockets) Find(typ string) string {
	_, name, _ := strings.Cut(typ, ".")
	files, err := os.ReadDir(s.Folder)
	if err != nil {
		return ""
	}
	for _, f := range files {
		own := strings.TrimSuffix(f.Name(), filepath.Ext(f.Name()))
		if f.Type()&os.ModeSocket != 0 && strings.EqualFold(own, name) {
			return filepath.Join(s.Folder, f.Name())
		}
	}
	return ""
}
