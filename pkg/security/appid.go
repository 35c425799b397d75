package security

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// This file has the rule for app ids that all programs share.

// CheckAppID returns an error if id cannot name an app. The message continues a sentence that begins with the
// id, such as `--app-id "a.b" must not …`. Kubernetes has further rules: see inject.CheckAppID.
func CheckAppID(id string) error {
	switch {
	case id == "":
		return errors.New("must not be empty: give the app an id, such as orders")
	case printable.Line(id) != id:
		return errors.New("must not contain control characters, line breaks or invalid UTF-8: use letters, digits and dashes")
	case strings.Contains(id, "."):
		return errors.New("must not contain a dot, because a namespace follows a dot: use a dash")
	}
	// These separate the parts of URLs, of paths and of the keys of state.
	if i := strings.IndexAny(id, `/\|#? `); i >= 0 {
		return fmt.Errorf("must not contain %q: use letters, digits and dashes", id[i])
	}
	return nil
}
