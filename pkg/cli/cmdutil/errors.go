package cmdutil

import (
	"errors"
	"fmt"

	"github.com/spf13/pflag"
)

// ErrSilent ends a command with exit code 1 without printing anything more.
var ErrSilent = errors.New("failed")

// ErrNoHome is wrapped by the error of Factory.Layout when neither a flag nor the
// environment says where the runtime directory is. Some commands work without one.
var ErrNoHome = errors.New("no directory for the runtime")

// ExitError ends a command with the given exit code, such as the code of the app
// that it ran. Err is printed unless it is nil.
type ExitError struct {
	Code int
	Err  error
}

func (e *ExitError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit code %d", e.Code)
	}
	return e.Err.Error()
}

func (e *ExitError) Unwrap() error { return e.Err }

// FlagError reports wrong use of a command: an unknown flag, a wrong value or a
// wrong number of arguments. The command then also prints how to get help.
type FlagError struct{ err error }

// FlagErrorf makes a FlagError.
func FlagErrorf(format string, args ...any) error {
	return &FlagError{fmt.Errorf(format, args...)}
}

func (e *FlagError) Error() string { return e.err.Error() }

func (e *FlagError) Unwrap() error { return e.err }

// ValueError rewrites pflag's error about a wrong value, so that it says which
// values are right. It returns other errors unchanged.
func ValueError(err error) error {
	wrong := (*pflag.InvalidValueError)(nil)
	if !errors.As(err, &wrong) {
		return err
	}
	right, ok := map[string]string{
		"bool":  "must be true or false",
		"int":   "must be a whole number",
		"int64": "must be a whole number",
	}[wrong.GetFlag().Value.Type()]
	if !ok {
		right = wrong.Unwrap().Error()
	}
	return fmt.Errorf("invalid value %q for --%s: %s", wrong.GetValue(), wrong.GetFlag().Name, right)
}
