package grpcapi

import (
	"cmp"
	"context"
	"crypto/subtle"
	"errors"
	"log/slog"
	"net/http"
	"runtime/debug"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/memory/budget"
)

// tokenKey is the metadata key of the API token.
const tokenKey = "dapr-api-token"

// unary runs around every unary call. It is one interceptor because a chain of
// them would allocate memory per call.
func (s *Server) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (resp any, err error) {
	s.running.Add(1)
	defer s.running.Add(-1)
	defer s.catch(info.FullMethod, &err)
	start, set := time.Now(), s.current.Load()
	received := size(req) // the handler may pass the request on to a goroutine that changes it
	admitted, end, err := s.admit(ctx, set, info.FullMethod)
	var responseMemory *budget.Permit
	if err == nil {
		request, paced := ctx.(*admission.Request)
		if !paced {
			request = s.load.NewRequest(admitted)
			admission.AddBody(request, received)
			admitted = request
		}
		resp, err = s.callUnary(admitted, req, info.FullMethod, handler)
		if paced && err == nil {
			responseMemory = request.Memory.TakeResponse()
		}
		err = request.End(err)
		returnTrace(admitted)
	}
	s.recordCall(ctx, info.FullMethod, req, waitsForWorkflow(info.FullMethod), err)
	err = s.status(ctx, set, info.FullMethod, err)
	end(err)
	if set.Metrics != nil {
		set.Metrics.observe(s.label(info.FullMethod), err, start, received, size(resp))
	}
	logCall(ctx, set.APILog, info.FullMethod, err, start)
	if responseMemory != nil {
		resp = releasedWhenSent(resp, responseMemory)
	}
	return resp, err
}

// stream runs around every streaming call, including calls that are passed on
// to an app.
func (s *Server) stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) (err error) {
	s.running.Add(1)
	defer s.running.Add(-1)
	defer s.catch(info.FullMethod, &err)
	start, set := time.Now(), s.current.Load()
	ctx := ss.Context()
	admitted, end, err := s.admit(ctx, set, info.FullMethod)
	admitted, cancel := context.WithCancel(admitted)
	defer cancel()
	counted := &countedStream{ServerStream: ss, ctx: admitted, cancel: cancel, limit: s.limit, count: set.Metrics != nil}
	if err == nil {
		err = s.callStream(srv, counted, info.FullMethod, handler)
	}
	if refusal := counted.refusal.Load(); refusal != nil {
		err = *refusal // the handler may have seen only the end of its context
	}
	s.recordCall(ctx, info.FullMethod, counted.request(), true, err)
	err = s.status(ctx, set, info.FullMethod, err)
	end(err)
	if set.Metrics != nil {
		set.Metrics.observe(s.label(info.FullMethod), err, start, int(counted.received.Load()), int(counted.sent.Load()))
	}
	logCall(ctx, set.APILog, info.FullMethod, err, start)
	return err
}

// label returns the method's name for metrics. Callers choose the names of
// methods that are passed on to apps, so those share one label.
func (s *Server) label(fullMethod string) string {
	if _, known := s.methods[fullMethod]; known {
		return fullMethod
	}
	return "other"
}

var errToken = diagnostics.StatusRefusal(codes.Unauthenticated, "invalid api token")

// admit checks the API token and whether the method is offered, and starts the span
// of the call, also of one that it refuses. Call end with the result. The returned context
// no longer contains the token, so that no other app receives it.
func (s *Server) admit(ctx context.Context, set *current, fullMethod string) (admitted context.Context, end func(error), err error) {
	ctx, err = s.takeToken(ctx)
	m, known := s.methods[fullMethod]
	switch {
	case !known && isOwnReflection(ctx, fullMethod): // it is in no group of the API lists
		return ctx, noTrace, err
	case err != nil:
	case !known && set.refusesProxy:
		err = errNotAllowed
	default:
		err = set.refused[fullMethod]
	}
	if err == nil && !s.used.Load() && !isIntrospection(ctx) {
		s.used.Store(true)
	}
	if m.untraced {
		return ctx, noTrace, err
	}
	admitted, end = trace(ctx, set.Tracer, fullMethod)
	return admitted, end, err
}

// isIntrospection reports whether a call comes from a tool that only looks at the app's data.
func isIntrospection(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, symptom.IntrospectionHeader)) > 0
}

// takeToken checks the API token, and returns a context without it.
func (s *Server) takeToken(ctx context.Context) (context.Context, error) {
	if len(s.token) == 0 {
		return ctx, nil
	}
	got := metadata.ValueFromIncomingContext(ctx, tokenKey)
	if len(got) == 0 || subtle.ConstantTimeCompare([]byte(got[0]), s.token) != 1 {
		return ctx, errToken
	}
	md, _ := metadata.FromIncomingContext(ctx) // a copy
	delete(md, tokenKey)
	return metadata.NewIncomingContext(ctx, md), nil
}

func (s *Server) callUnary(ctx context.Context, req any, method string, handler grpc.UnaryHandler) (resp any, err error) {
	defer s.catch(method, &err)
	if err := s.limit.checkReceived(req); err != nil {
		if tell := s.methods[method].tooLarge; tell != nil {
			tell(req)
		}
		return nil, err
	}
	if err := s.checkFields(method, req); err != nil {
		return nil, err
	}
	if resp, err = handler(ctx, req); err == nil {
		err = s.limit.checkSent(resp)
	}
	return resp, err
}

func (s *Server) callStream(srv any, ss grpc.ServerStream, method string, handler grpc.StreamHandler) (err error) {
	defer s.catch(method, &err)
	return handler(srv, ss)
}

// catch turns a panic into an error of the call, so that the process continues.
// Defer it.
func (s *Server) catch(method string, err *error) {
	if p := recover(); p != nil {
		s.log.Error("panic in a gRPC handler", "method", method, "panic", p, "stack", string(debug.Stack()))
		*err = status.Error(codes.Internal, "internal error: the sidecar's log has the details")
	}
}

// status logs and counts an error, and converts it to the gRPC status for the
// client. An error that is a gRPC status already is returned unchanged.
func (s *Server) status(ctx context.Context, set *current, method string, err error) error {
	if err == nil {
		return nil
	}
	var e *apierror.Error
	if !errors.As(err, &e) {
		if _, ok := status.FromError(err); ok {
			return err
		}
		if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
			return status.FromContextError(err).Err()
		}
		e = apierror.From(err)
	}
	if e.GRPC == codes.Internal && errors.Is(err, errclass.Timeout) {
		timedOut := e.GRPCStatus().Proto()
		timedOut.Code = int32(codes.DeadlineExceeded)
		e = e.WithStatus(status.FromProto(timedOut))
	}
	set.Errors.Count(cmp.Or(s.methods[method].errorCategory, "common"), e.Code)

	// As in the HTTP API, failures of the sidecar or of a server behind it are
	// warnings. Mistakes of the caller, harmless errors, cancelled calls and the calls of tools are not.
	level := slog.LevelDebug
	isFailure := e.HTTP >= http.StatusInternalServerError && !errclass.IsHarmless(err)
	if isFailure && ctx.Err() == nil && !isIntrospection(ctx) {
		level = slog.LevelWarn
	}
	if s.log.Enabled(ctx, level) {
		s.log.Log(ctx, level, "API call failed", "method", method, "status", e.GRPC.String(), "code", e.Code, "error", err)
	}
	if e.GRPC == codes.OK {
		return status.Error(codes.Internal, e.Message)
	}
	return e.GRPCStatus().Err()
}

func logCall(ctx context.Context, log *slog.Logger, method string, err error, start time.Time) {
	if log == nil {
		return
	}
	agent := ""
	if agents := metadata.ValueFromIncomingContext(ctx, "user-agent"); len(agents) > 0 {
		agent = agents[0]
	}
	log.LogAttrs(ctx, slog.LevelInfo, "gRPC API Called",
		slog.String("method", method),
		slog.Int("code", int(status.Code(err))),
		slog.Int64("duration", time.Since(start).Milliseconds()),
		slog.String("useragent", agent),
	)
}
