// Package unconfirmed keeps a write that was applied from being reported as a conflict. If the response to a conditional
// write is lost and the write is repeated, it finds its own result, and its condition is false. An app that is told of a
// conflict would apply its change a second time.
package unconfirmed

import (
	"errors"
	"fmt"
	"net"
	"sync/atomic"

	contrib "github.com/dapr/components-contrib/state"
)

// Err is in the error that replaces such a conflict.
var Err = errors.New("the write may have been applied, so read the key before you write it again")

// Write counts the attempts of one write that may have taken effect. It is safe for concurrent use.
type Write struct{ attempts atomic.Int32 }

// Lost records an attempt without a clear result. err is its error, if it has one.
func (w *Write) Lost(err error) {
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
		return // nothing was sent
	}
	w.attempts.Add(1)
}

// Result returns the error of the last attempt, unless that is a conflict after a lost one.
func (w *Write) Result(err error) error {
	if w.attempts.Load() == 0 {
		return err
	}
	return Replace(err)
}

// Replace returns an error with Err for a conflict, and err itself otherwise.
func Replace(err error) error {
	if conflict, ok := errors.AsType[*contrib.ETagError](err); ok && conflict.Kind() == contrib.ETagMismatch {
		return fmt.Errorf("an attempt has failed, and the next one found the key changed: %w", Err)
	}
	return err
}
