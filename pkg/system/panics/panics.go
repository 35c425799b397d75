// Package panics passes the panic of a goroutine to the one that waits for it. The dashboard recovers there, so a bug
// ends one view and not the process.
package panics

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// Panic is a panic that was caught. It may be the argument of another panic.
type Panic struct {
	// Value is the argument of the first panic.
	Value any
	stack []byte
}

// Error returns the value with the stack of the first panic, which a crash then prints.
func (p *Panic) Error() string { return fmt.Sprintf("%v\n\n%s", p.Value, p.stack) }

// Catch calls f, and returns its panic or nil.
func Catch(f func()) (caught *Panic) {
	defer func() {
		switch value := recover().(type) {
		case nil:
		case *Panic:
			caught = value
		default:
			caught = &Panic{Value: value, stack: debug.Stack()}
		}
	}()
	f()
	return nil
}

// Group is an errgroup.Group whose Wait panics if one of its functions has. Its zero value works, if one goroutine
// calls its methods.
type Group struct {
	inner *errgroup.Group
	first atomic.Pointer[Panic]
}

// WithContext returns a group and a context that ends with the first error or panic, or with Wait.
func WithContext(ctx context.Context) (*Group, context.Context) {
	inner, ctx := errgroup.WithContext(ctx)
	return &Group{inner: inner}, ctx
}

func (g *Group) group() *errgroup.Group {
	if g.inner == nil {
		g.inner = new(errgroup.Group)
	}
	return g.inner
}

// SetLimit makes Go wait while n functions run.
func (g *Group) SetLimit(n int) { g.group().SetLimit(n) }

// Go calls f in a new goroutine.
func (g *Group) Go(f func() error) {
	g.group().Go(func() (err error) {
		if caught := Catch(func() { err = f() }); caught != nil {
			g.first.CompareAndSwap(nil, caught)
			return caught
		}
		return err
	})
}

// Wait waits for all functions, and returns the first error.
func (g *Group) Wait() error {
	err := g.group().Wait()
	if caught := g.first.Load(); caught != nil {
		panic(caught)
	}
	return err
}
