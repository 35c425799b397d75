package groupsync_test

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/groupsync"
)

// respond sends a last response to a new client, and returns the client's end.
func respond(t *testing.T, g *groupsync.Group, responses ...string) net.Conn {
	t.Helper()
	client, server := net.Pipe()
	c := g.Wrap(server)
	for _, response := range responses {
		_, err := io.WriteString(c, response)
		require.NoError(t, err)
		synctest.Wait()
	}
	require.NoError(t, c.Close())
	return client
}

func TestResponsesThatArriveDuringASyncShareTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		syncs := 0
		finish := make(chan struct{})
		g := groupsync.New(func() error {
			<-finish
			syncs++
			return nil
		}, slog.New(slog.DiscardHandler))
		client := respond(t, g, "a", "b", "c", "d")
		close(finish)
		got, err := io.ReadAll(client)
		require.NoError(t, err)
		g.Wait()
		require.Equal(t, "abcd", string(got))
		require.Equal(t, 2, syncs)
	})
}

func TestNoResponseFollowsAFailedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := groupsync.New(func() error { return errors.New("the disk has failed") }, slog.New(slog.DiscardHandler))
		got, err := io.ReadAll(respond(t, g, "OK"))
		require.NoError(t, err)
		require.Empty(t, got)
		g.Wait()
	})
}
