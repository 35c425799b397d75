package driver

import (
	"errors"
	"fmt"
	"net"
	"sync/atomic"

	contrib "github.com/dapr/components-contrib/state"
)

// This file keeps a write that was applied from being reported as a conflict. If the response to a conditional
// write is lost and the write is repeated, it finds its own result, and its condition is false. An app that is told of a
// conflict would apply its change a second time.

// ErrUnconfirmed is in the error of a write that may have been applied.
var ErrUnconfirmed = errors.New("the write may have been applied, so read the key before you write it again")

// UnconfirmedWrite counts the attempts of one write that may have taken effect. It is safe for concurrent use.
type UnconfirmedWrite struct{ attempts atomic.Int32 }

// Lost records an attempt without a clear result. err is its error, if it has one.
func (w *UnconfirmedWrite) Lost(err error) {
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
		return // nothing was sent
	}
	w.attempts.Add(1)
}

// Result returns the error of the last attempt. After a lost one, that error has ErrUnconfirmed, and is no conflict. A
// client need not have repeated the write, so its caller may.
func (w *UnconfirmedWrite) Result(err error) error {
	if err == nil || w.attempts.Load() == 0 {
		return err
	}
	if err = ReplaceUnconfirmed(err); errors.Is(err, ErrUnconfirmed) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrUnconfirmed, err)
}

// ReplaceUnconfirmed returns an error with ErrUnconfirmed for a conflict, and err itself otherwise.
func ReplaceUnconfirmed(err error) error {
	if conflict, ok := errors.AsType[*contrib.ETagError](err); ok && conflict.Kind() == contrib.ETagMismatch {
		return fmt.Errorf("an attempt has failed, and the next one found the key changed: %w", ErrUnconfirmed)
	}
	return err
}
