package peer

import (
	"context"
	"crypto/subtle"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// secretKey is the metadata with the secret of the called sidecar.
const secretKey = "dapr-sidecar-secret"

// secret adds the secret of a sidecar to each call. It implements
// credentials.PerRPCCredentials.
type secret string

func (s secret) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{secretKey: string(s)}, nil
}

// RequireTransportSecurity returns false: sidecars with a secret are self-hosted and
// share a host.
func (secret) RequireTransportSecurity() bool { return false }

// RequireSecret returns options for a server that refuses calls without the secret. The
// code is Unauthenticated, after which callers resolve the sidecar again: it may have
// restarted with another secret.
func RequireSecret(want string) []grpc.ServerOption {
	check := func(ctx context.Context) (context.Context, error) {
		md, _ := metadata.FromIncomingContext(ctx)
		got := md.Get(secretKey)
		if len(got) != 1 || subtle.ConstantTimeCompare([]byte(got[0]), []byte(want)) != 1 {
			return nil, status.Error(codes.Unauthenticated, "this sidecar accepts only calls from sidecars of the user who started it: to accept others, start it with DAPR_SAME_USER_ONLY=false")
		}
		md = md.Copy()
		md.Delete(secretKey) // proxied calls must not carry it to the app
		return metadata.NewIncomingContext(ctx, md), nil
	}
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			ctx, err := check(ctx)
			if err != nil {
				return nil, err
			}
			return next(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
			ctx, err := check(stream.Context())
			if err != nil {
				return err
			}
			return next(srv, checkedStream{stream, ctx})
		}),
	}
}

type checkedStream struct {
	grpc.ServerStream
	ctx context.Context //nolint:containedctx // replaces that of the stream
}

func (s checkedStream) Context() context.Context { return s.ctx }
