package actor

import (
	"path"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
)

// maxNameLength is the limit for a method and for the name of a timer, in bytes.
const maxNameLength = 1024

// checkActor returns an error if the API must not reach an actor.
func checkActor(actor Ref) error {
	if reservedactor.Is(actor.Type) {
		return errReserved(actor.Type)
	}
	if err := host.CheckActor(actor); err != nil {
		return errBadRequest("%w", err)
	}
	return nil
}

func checkType(actorType string) error { return checkActor(Ref{Type: actorType, ID: "any"}) }

// checkSegment checks a name that is one segment of the path of the app's URL.
func checkSegment(what, name string) error {
	if name == "." || name == ".." {
		return errBadRequest("the %s is %q, which cannot be a part of a URL: use another one", what, name)
	}
	return checkText(what, name, `/\?#`)
}

func checkText(what, name, forbidden string) error {
	switch {
	case name == "":
		return errBadRequest("the %s is empty: give one", what)
	case len(name) > maxNameLength:
		return errBadRequest("the %s has %d bytes: use at most %d", what, len(name), maxNameLength)
	case !utf8.ValidString(name):
		return errBadRequest("the %s %.100q is not UTF-8: encode it, for example as hex", what, name)
	}
	for _, c := range name {
		if unicode.IsControl(c) || strings.ContainsRune(forbidden, c) {
			return errBadRequest(`the %s %.100q contains %q, which cannot be in the path of the app's URL: replace it, for example by "-"`, what, name, string(c))
		}
	}
	return nil
}

// cleanMethod returns a method without "." and "..", so that its path stays below that of its actor.
func cleanMethod(method string) (string, error) {
	if strings.ContainsAny(method, "/.") {
		method = path.Clean("/" + method)[1:]
	}
	return method, checkText("method", method, `\?#`)
}
