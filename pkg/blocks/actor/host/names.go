package host

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
)

// maxName limits the type and the id of an app's actor, in bytes.
const maxName = 1024

// CheckActor returns an error that wraps ErrInvalid if the type or the id cannot be part of a path and of the keys
// of the actor's state. Only the id of an app's actor may contain "||": package fenced keeps the keys of these apart.
func CheckActor(a Actor) error {
	if err := checkName("type", a.Type, maxName, false); err != nil {
		return err
	}
	if reservedactor.Is(a.Type) {
		return checkName("id", a.ID, reservedactor.MaxID, false)
	}
	return checkName("id", a.ID, maxName, true)
}

func checkName(what, name string, limit int, mayHaveSeparator bool) error {
	var problem string
	switch bad := strings.IndexFunc(name, forbidden); {
	case name == "":
		problem = "is empty"
	case len(name) > limit:
		problem = fmt.Sprintf("has %d bytes: use at most %d", len(name), limit)
	case name == "." || name == "..":
		problem = "cannot be part of a path: choose another one"
	case bad >= 0:
		r, _ := utf8.DecodeRuneInString(name[bad:])
		problem = fmt.Sprintf("contains %q, which cannot be part of a path: leave it out, or encode the %s", r, what)
	case !mayHaveSeparator && strings.Contains(name, "||"):
		problem = `contains "||", which separates the parts of its keys: use another separator`
	case !utf8.ValidString(name):
		problem = "is not UTF-8: encode it"
	default:
		return nil
	}
	return fmt.Errorf("%w: its %s %.100q %s", ErrInvalid, what, name, problem)
}

func forbidden(r rune) bool {
	return r == '/' || r == '\\' || r == '?' || r == '#' || unicode.IsControl(r)
}
