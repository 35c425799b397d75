package memcached

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"net"

	"github.com/bradfitz/gomemcache/memcache"
	"github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/memcached"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var selectorField = unexported.Declare[memcache.ServerSelector]("client.selector", unexported.MadeBy(library.NewMemCacheStateStore))

// servers is the connected driver, with connections for the commands that its client lacks.
type servers struct {
	state.Store

	selector memcache.ServerSelector
	idle     map[string]chan net.Conn // by address
}

// serversOf wraps a driver after its Init.
func serversOf(d state.Store) (*servers, error) {
	s := &servers{Store: d, selector: *selectorField.Of(d), idle: map[string]chan net.Conn{}}
	return s, s.selector.Each(func(server net.Addr) error {
		s.idle[server.String()] = make(chan net.Conn, driver.OneByOne{}.BatchLimits().Parallel)
		return nil
	})
}

// call sends a command. read must consume the whole response, or fail.
func (s *servers) call(ctx context.Context, server net.Addr, command string, read func(*bufio.Scanner) error) (err error) {
	var conn net.Conn
	idle := s.idle[server.String()]
	select {
	case conn = <-idle:
	default:
		if conn, err = deadpeer.Dialer(deadpeer.Limit).DialContext(ctx, server.Network(), server.String()); err != nil {
			return err
		}
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	if _, err = io.WriteString(conn, command+"\r\n"); err == nil {
		err = read(bufio.NewScanner(conn))
	}
	if isOpen := stop(); !isOpen || err != nil {
		conn.Close()
		return cmp.Or(ctx.Err(), err)
	}
	select {
	case idle <- conn:
	default:
		conn.Close()
	}
	return nil
}

// closeIdle closes the connections that no call uses.
func (s *servers) closeIdle() {
	_ = s.Close()
	for _, idle := range s.idle {
		for range cap(idle) {
			select {
			case conn := <-idle:
				conn.Close()
			default:
			}
		}
	}
}
