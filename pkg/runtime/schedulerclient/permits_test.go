package schedulerclient_test

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
)

func TestPermitIsNamedToTheNextLeader(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	asked, released := make(chan schedulerapi.Permit, 9), make(chan bool, 9)
	server := grpc.NewServer()
	schedulerapi.RegisterPermits(server, func(ctx context.Context, p schedulerapi.Permit, granted func() error) error {
		asked <- p
		assert.NoError(t, granted())
		if p.Limit > 0 {
			return status.Error(codes.Unavailable, "stepping down")
		}
		asked <- schedulerapi.Permit{}
		<-ctx.Done()
		released <- true
		return nil
	})
	go server.Serve(l)
	t.Cleanup(server.Stop)

	ctx, cancel := context.WithCancel(t.Context())
	release, err := run(t, schedulerclient.Options{Addresses: []string{l.Addr().String()}}, nil).Acquire(ctx, "activity", 3)
	cancel() // it ends only the wait
	require.NoError(t, err)
	assert.Equal(t, schedulerapi.Permit{Namespace: "ns", AppID: "app", Key: "activity", Limit: 3}, next(t, asked))
	assert.Equal(t, schedulerapi.Permit{Namespace: "ns", AppID: "app", Key: "activity"}, next(t, asked))
	next(t, asked)
	release()
	next(t, released)
}

func TestSchedulerOfDaprHasNoPermits(t *testing.T) {
	m := newMember(t)
	m.hosts <- []string{m.address}
	_, err := run(t, schedulerclient.Options{Addresses: []string{m.address}}, nil).Acquire(t.Context(), "activity", 3)
	require.ErrorIs(t, err, errors.ErrUnsupported)
}
