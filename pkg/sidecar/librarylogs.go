package sidecar

import (
	"context"
	"io"
	"log/slog"

	"google.golang.org/grpc/grpclog"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

type captureKey struct{}

// CaptureLibraryLogs returns a context with which Main also takes over the loggers of the process. Libraries such as
// that of multicast DNS would otherwise print plain text between lines of JSON. It is for a program's main function.
func CaptureLibraryLogs(ctx context.Context) context.Context {
	return context.WithValue(ctx, captureKey{}, true)
}

// captureLibraryLogs sends the lines of the packages log, slog and grpclog to a logger, if the context asks for that.
func captureLibraryLogs(ctx context.Context, to *slog.Logger, env LookupEnv) {
	if ctx.Value(captureKey{}) == nil {
		return
	}
	to = telemetry.Scope(to, "dapr.contrib")
	slog.SetDefault(to)
	if env.get("GRPC_GO_LOG_SEVERITY_LEVEL") == "" {
		grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, slog.NewLogLogger(to.Handler(), slog.LevelInfo).Writer()))
	}
}
