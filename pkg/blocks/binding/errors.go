package binding

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"syscall"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

// Clients compare the messages of these errors with those of Dapr. Do not change them.

func errInvoke(name string, err error) *apierror.Error {
	return apierror.New("ERR_INVOKE_OUTPUT_BINDING", http.StatusInternalServerError, codes.Internal,
		"error invoking output binding %s: %w", name, err)
}

func errRule(name string, rule error) *apierror.Error {
	e := errInvoke(name, rule)
	e.HTTP, e.GRPC = http.StatusBadRequest, codes.InvalidArgument
	return e
}

var errNoOperation = errors.New("operation field is missing from request")

func errNotFound(name string) error { return fmt.Errorf("couldn't find output binding %s", name) }

func errUnknownOperation(name, operation string, supported []string) error {
	return fmt.Errorf("binding %s does not support operation %s. supported operations:%s", name, operation, strings.Join(supported, " "))
}

// isWrongFileName reports whether a file is missing, or cannot have its name. The missing socket of a server that is down
// does not count.
func isWrongFileName(err error) bool {
	causes := []error{fs.ErrNotExist, syscall.EISDIR, syscall.ENOTDIR, syscall.ENAMETOOLONG, syscall.EINVAL}
	failed, ok := errors.AsType[*fs.PathError](err)
	return ok && slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(failed, cause) })
}
