package placement

import (
	"context"
	"errors"
	"io"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
	"github.com/hyperdapr/dapr/pkg/security"
)

// placementServer implements the Placement protocol.
type placementServer struct {
	placementv1.UnimplementedPlacementServer

	directory    *directory
	authenticate bool                        // sidecars must have a certificate
	authorize    func(context.Context) error // may be nil
}

// ReportDaprStatus implements placementv1.PlacementServer.
func (s *placementServer) ReportDaprStatus(stream placementv1.Placement_ReportDaprStatusServer) error {
	var caller *security.ID
	if s.authenticate {
		id, ok := security.PeerID(stream.Context())
		if !ok {
			return status.Error(codes.Unauthenticated, "the caller has no certificate")
		}
		caller = &id
	}
	if s.authorize != nil {
		if err := s.authorize(stream.Context()); err != nil {
			return err
		}
	}
	md, _ := metadata.FromIncomingContext(stream.Context())
	m, err := s.directory.connect(placementapi.Read[placementapi.Hello](md))
	if err != nil {
		return err
	}
	goodbye := false
	defer func() { s.directory.leave(m, goodbye || s.directory.oneMachine && stream.Context().Err() != nil) }()
	if m.hello != nil {
		if err := s.negotiate(stream, m, md, caller); err != nil {
			return err
		}
	}

	received := make(chan error, 1)
	go func() { received <- s.receive(stream, m, caller) }()
	for {
		select {
		case order := <-m.orders:
			// Send may block as long as the sidecar does not read. The directory does not
			// wait for it.
			if err := stream.Send(order); err != nil {
				return err
			}
		case <-m.ended:
			if s.directory.stopping.Load() {
				stream.SetTrailer(capability.PlannedShutdown.Offer("true"))
			}
			return m.err
		case err := <-received:
			goodbye = err == nil
			return err
		}
	}
}

// negotiate responds to the first report with the terms, so that a refused sidecar gets none.
func (s *placementServer) negotiate(stream placementv1.Placement_ReportDaprStatusServer, m *member, md metadata.MD, caller *security.ID) error {
	header := placementapi.Metadata(s.directory.terms())
	if aside, offered := placementapi.OffersReachability(md); offered {
		m.standing = newStanding(aside)
		header = metadata.Join(header, placementapi.OfferReachability(0))
	}
	host, err := stream.Recv()
	if err != nil {
		return err
	}
	if err := s.directory.receive(m, host, caller); err != nil {
		return err
	}
	return stream.SendHeader(header)
}

// receive ends when the stream does.
func (s *placementServer) receive(stream placementv1.Placement_ReportDaprStatusServer, m *member, caller *security.ID) error {
	for {
		host, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := s.directory.receive(m, host, caller); err != nil {
			return err
		}
	}
}
