package joinapi_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
)

// connect returns the two ends of a session whose local app never responds.
func connect(t *testing.T) (*joinapi.Link, *joinapi.Session) {
	t.Helper()
	client, server := net.Pipe()
	joined := make(chan *joinapi.Session, 1)
	go func() {
		s, _ := joinapi.Join(t.Context(), client, "", joinapi.Hello{Name: "ada", Run: "1"})
		joined <- s
	}()
	_, err := http.ReadRequest(bufio.NewReader(server))
	require.NoError(t, err)
	_, err = io.WriteString(server, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
	require.NoError(t, err)
	_, refusal := joinapi.ReadRequest(server)
	require.Nil(t, refusal)
	require.NoError(t, joinapi.WriteAnswer(server, joinapi.Answer{Welcome: new(joinapi.Welcome)}))
	link, err := joinapi.NewLink(server, server)
	require.NoError(t, err)
	session := <-joined
	require.NotNil(t, session)
	go session.Serve(t.Context(), func(context.Context) (net.Conn, error) {
		app, _ := net.Pipe()
		return app, nil
	})
	t.Cleanup(func() { _ = link.Close() })
	return link, session
}

func TestLinkLimitsItsStreams(t *testing.T) {
	link, _ := connect(t)
	var last net.Conn
	for range joinapi.MaxStreams {
		var err error
		last, err = link.Dial(t.Context())
		require.NoError(t, err)
	}
	_, err := link.Dial(t.Context())
	require.ErrorContains(t, err, "which is the limit")
	require.NoError(t, last.Close())
	_, err = link.Dial(t.Context())
	require.NoError(t, err)
}

// A response that ends with its connection must not look complete if the session was lost.
func TestLostSessionIsNoEndOfFile(t *testing.T) {
	link, session := connect(t)
	conn, err := link.Dial(t.Context())
	require.NoError(t, err)
	require.NoError(t, session.Close())
	_, err = io.ReadAll(conn)
	require.ErrorIs(t, err, joinapi.ErrLost)
	_, err = link.Dial(t.Context())
	require.ErrorIs(t, err, joinapi.ErrLost)
}

func TestQuitEndsTheLinkOfAnOpenConnection(t *testing.T) {
	link, session := connect(t)
	go session.Quit(t.Context())
	link.Serve(t.Context(), nil, nil)
	_, err := link.Dial(t.Context())
	require.ErrorIs(t, err, joinapi.ErrLost)
}
