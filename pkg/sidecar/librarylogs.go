package sidecar

import (
	"io"
	"log/slog"

	"google.golang.org/grpc/grpclog"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// captureLibraryLogs sends the lines of the packages log, slog and grpclog to a logger. Libraries such as that of
// multicast DNS would otherwise print plain text between lines of JSON.
func captureLibraryLogs(to *slog.Logger, env LookupEnv) {
	to = telemetry.Scope(to, "dapr.contrib")
	slog.SetDefault(to)
	if env.get("GRPC_GO_LOG_SEVERITY_LEVEL") == "" {
		grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, slog.NewLogLogger(to.Handler(), slog.LevelInfo).Writer()))
	}
}
