package idleconn

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

type conn struct{ broken, closed atomic.Bool }

func (c *conn) Quiet() bool  { return !c.broken.Load() }
func (c *conn) Close() error { c.closed.Store(true); return nil }

func TestPool(t *testing.T) {
	var p Pool[*conn]
	_, ok := p.Get()
	require.False(t, ok)

	first, second, expired, broken := new(conn), new(conn), new(conn), new(conn)
	p.Put(first, time.Hour)
	p.Put(second, time.Hour)
	p.Put(expired, 0)
	p.Put(broken, time.Hour)
	broken.broken.Store(true)
	got, ok := p.Get()
	require.True(t, ok)
	require.Same(t, second, got, "the last one that is usable")
	require.True(t, expired.closed.Load())
	require.True(t, broken.closed.Load())
	require.False(t, second.closed.Load())

	p.Put(second, time.Hour)
	second.broken.Store(true)
	p.prune()
	require.True(t, second.closed.Load())
	require.False(t, first.closed.Load())
	require.NotNil(t, p.check, "another connection is left")
	p.Close()
	require.True(t, first.closed.Load())
	require.Nil(t, p.check)
}

func TestTrustedConnectionsAreNotChecked(t *testing.T) {
	p := Pool[*conn]{Trust: time.Hour}
	c := new(conn)
	c.broken.Store(true)
	p.Put(c, time.Hour)
	got, ok := p.Get()
	require.True(t, ok)
	require.Same(t, c, got)
}

func TestSurplusConnectionsAreClosedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pool[*conn]
		surplus, last := new(conn), new(conn)
		p.Put(surplus, time.Hour)
		p.Put(last, time.Hour)
		time.Sleep(surplusTimeout + checkEvery)
		synctest.Wait()
		require.True(t, surplus.closed.Load())
		require.False(t, last.closed.Load())
		time.Sleep(Timeout)
		synctest.Wait()
		require.True(t, last.closed.Load())
	})
}
