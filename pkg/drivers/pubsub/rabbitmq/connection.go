package rabbitmq

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"sync/atomic"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

const (
	// dialTimeout is how long the server has to accept a connection, and loginTimeout to complete the login.
	// A connection_timeout in the URL replaces both.
	dialTimeout  = 5 * time.Second
	loginTimeout = 15 * time.Second
	// releaseTimeout is how long the server has to close a channel, and closeTimeout to close a connection.
	releaseTimeout = 10 * time.Second
	closeTimeout   = 2 * time.Second
)

var errClosed = errors.New("the component is closed")

// server says how to connect and log in.
type server struct {
	url     *url.URL
	timeout time.Duration // from the URL, or 0
	// tls is nil without certificates in the settings. The client then reads the files that the URL names.
	tls *tls.Config
	// external says that the client certificate names the account.
	external   bool
	clientName string
	heartbeat  time.Duration
}

func newServer(address *url.URL, certificates contrib.TLSProperties) (*server, error) {
	uri, err := amqp.ParseURI(address.String())
	if err != nil { // its text can quote a part of the password
		return nil, secrettext.Advice("the address of the server must have the form amqp://USER:PASSWORD@HOST:PORT/VHOST or begin with amqps://, " +
			"with numbers for the port, heartbeat, connection_timeout and channel_max")
	}
	s := &server{url: address, timeout: time.Duration(uri.ConnectionTimeout) * time.Millisecond}
	if certificates == (contrib.TLSProperties{}) {
		return s, nil
	}
	s.tls, err = contrib.ConvertTLSPropertiesToTLSConfig(certificates)
	if err != nil {
		return nil, fmt.Errorf("metadata caCert, clientCert or clientKey: %w", err)
	}
	s.tls.ServerName = uri.ServerName
	if uri.Scheme != "amqps" {
		return s, nil
	}
	return s, addFiles(s.tls, uri)
}

// addFiles adds the certificates that the URL names and the settings lack. The client reads them only without a tls.Config.
func addFiles(config *tls.Config, uri amqp.URI) error {
	if config.RootCAs == nil && uri.CACertFile != "" {
		pem, err := os.ReadFile(uri.CACertFile)
		if err != nil {
			return fmt.Errorf("read the cacertfile of the URL: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return errors.New("the cacertfile of the URL has no certificate in PEM format")
		}
	}
	if len(config.Certificates) == 0 && uri.CertFile != "" && uri.KeyFile != "" {
		certificate, err := tls.LoadX509KeyPair(uri.CertFile, uri.KeyFile)
		if err != nil {
			return fmt.Errorf("read the certfile and keyfile of the URL: %w", err)
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	return nil
}

// connection keeps its socket, because the client can wait forever for a server that does not read.
type connection struct {
	*amqp.Connection
	socket net.Conn
}

func (s *server) dial(ctx context.Context) (*connection, error) {
	c := new(connection)
	config := amqp.Config{Heartbeat: s.heartbeat, TLSClientConfig: s.tls.Clone(), Properties: amqp.NewConnectionProperties()}
	stopWatching := func() bool { return true }
	dial := deadpeer.Dialer(dialTimeout).DialContext
	if s.timeout > 0 {
		dial = deadpeer.PatientDialer{Timeout: s.timeout}.DialContext
	}
	config.Dial = func(network, address string) (_ net.Conn, err error) {
		// A server that is short of memory reads nothing from publishers, and would not notice that one has given up.
		c.socket, err = dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		stopWatching = context.AfterFunc(ctx, func() { _ = c.socket.Close() })
		return c.socket, c.socket.SetDeadline(time.Now().Add(cmp.Or(s.timeout, loginTimeout))) // the client removes it after the login
	}
	if s.clientName != "" {
		config.Properties.SetClientConnectionName(s.clientName)
	}
	if s.external {
		config.SASL = []amqp.Authentication{&amqp.ExternalAuth{}}
	}
	var err error
	c.Connection, err = amqp.DialConfig(s.url.String(), config)
	inTime := stopWatching()
	if !inTime {
		err = ctx.Err()
	}
	if err == nil {
		// The client closes the socket of a lost connection only after its writes, which may never end.
		lost := c.NotifyClose(make(chan *amqp.Error, 1))
		go func() {
			<-lost //nolint:errcheck // the next attempt to connect reports the cause
			_ = c.socket.Close()
		}()
		return c, nil
	}
	if c.socket != nil {
		_ = c.socket.Close()
	}
	return nil, fmt.Errorf("connect to the RabbitMQ server: %w", broker.ConnectError(s.url, err))
}

func (c *connection) close() {
	timeout := time.AfterFunc(closeTimeout, func() { _ = c.socket.Close() })
	defer timeout.Stop()
	_ = c.Close() // it fails if the connection was lost
}

// channel is a channel of a pool.
type channel struct {
	*amqp.Channel
	conn *connection
}

// release closes the channel. The server then has its acknowledgments, and takes back all other events.
func (c channel) release() {
	timeout := time.AfterFunc(releaseTimeout, c.conn.close)
	defer timeout.Stop()
	_ = c.Close() // it fails if the connection was lost
}

// pool opens channels on one connection. It adds another one only when the server's channel_max is reached.
type pool struct {
	server *server
	// conns is replaced as a whole, by the holder of the lock.
	conns atomic.Pointer[[]*connection]

	lock   chan struct{} // has a value while somebody connects
	closed bool
	// failure is the error of the last attempt to connect that has failed.
	failure  error
	failedAt time.Time
}

func newPool(s *server) *pool {
	p := &pool{server: s, lock: make(chan struct{}, 1)}
	p.conns.Store(new([]*connection))
	return p
}

// channel opens a channel. It holds no lock while it does, because a server that is short of memory does not respond.
func (p *pool) channel(ctx context.Context) (channel, error) {
	for {
		known := p.conns.Load()
		for _, conn := range *known {
			if conn.IsClosed() {
				continue
			}
			c, err := conn.Channel()
			if !errors.Is(err, amqp.ErrChannelMax) {
				return channel{c, conn}, err
			}
		}
		if err := p.grow(ctx, known); err != nil {
			return channel{}, err
		}
	}
}

// confirming opens a channel on which the server confirms each message.
func (p *pool) confirming(ctx context.Context) (channel, error) {
	c, err := p.channel(ctx)
	if err != nil {
		return c, err
	}
	return c, c.Confirm(false)
}

// grow adds a connection to the known ones. Callers that wait for an attempt share its result.
func (p *pool) grow(ctx context.Context, known *[]*connection) error {
	start := time.Now()
	select {
	case p.lock <- struct{}{}:
		defer func() { <-p.lock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	switch {
	case p.closed:
		return errClosed
	case p.conns.Load() != known:
		return nil
	case p.failedAt.After(start):
		return p.failure
	}
	conn, err := p.server.dial(ctx)
	if err != nil {
		if ctx.Err() == nil {
			p.failure = err
			p.failedAt = time.Now()
		}
		return err
	}
	open := append(slices.DeleteFunc(slices.Clone(*known), (*connection).IsClosed), conn)
	p.conns.Store(&open)
	return nil
}

// close closes all connections. The pool may be nil.
func (p *pool) close() {
	if p == nil {
		return
	}
	p.lock <- struct{}{}
	defer func() { <-p.lock }()
	p.closed = true
	for _, conn := range *p.conns.Load() {
		conn.close()
	}
}

// hasCode reports whether the server has refused something with the reply code.
func hasCode(err error, code int) bool {
	refusal, ok := errors.AsType[*amqp.Error](err)
	return ok && refusal.Code == code
}
