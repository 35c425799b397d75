package replicas

import (
	"context"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/resolver"
)

// DialOption makes a gRPC client for the target of the set take its addresses from the set.
func (s *Set) DialOption() grpc.DialOption {
	if s.lookupHost == nil {
		return grpc.EmptyDialOption{}
	}
	return grpc.WithResolvers(grpcResolver{s})
}

// DialOptions make a gRPC client for the target of the set take its addresses from the set, and connect as Dial does.
func (s *Set) DialOptions(dial Dialer) []grpc.DialOption {
	dialer := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return s.Dial(ctx, address, dial) })
	switch {
	case s.lookupHost != nil:
		return []grpc.DialOption{dialer, s.DialOption()}
	case dial != nil:
		return []grpc.DialOption{dialer}
	}
	return nil // gRPC's own dialer also knows Unix sockets
}

// grpcResolver is both the builder and the resolver, because a client has one resolver at a time.
type grpcResolver struct{ set *Set }

// Scheme implements resolver.Builder. It is the one that gRPC assumes for "host:port".
func (grpcResolver) Scheme() string { return "dns" }

// Build implements resolver.Builder. gRPC calls it again after the client was idle.
func (r grpcResolver) Build(_ resolver.Target, conn resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	s := r.set
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conn = conn
	if s.running != nil || len(s.usable) == 0 {
		s.usable = nil // so that the result of the lookup is published
		s.expediteLookup(0)
		return r, nil
	}
	s.updateConn()
	return r, nil
}

// ResolveNow implements resolver.Resolver.
func (r grpcResolver) ResolveNow(resolver.ResolveNowOptions) { r.set.Failed() }

// Close implements resolver.Resolver.
func (r grpcResolver) Close() {
	r.set.mu.Lock()
	defer r.set.mu.Unlock()
	r.set.conn = nil
}

// updateConn gives gRPC the usable addresses. The caller holds mu.
func (s *Set) updateConn() {
	if s.conn == nil {
		return
	}
	var state resolver.State
	for _, address := range s.usable {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: address})
	}
	_ = s.conn.UpdateState(state) // it fails only without addresses
}
