package etcdmember

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// maxValueLength cuts the values in warnings, where etcd lists all keys of a slow transaction.
const maxValueLength = 300

// harmless begins the warnings that etcd gives at a start, or about settings that are on purpose.
var harmless = []string{
	"Running http and grpc server on single port",
	"simple token is not cryptographically signed",
	"quota exceeds the maximum value",
	"exceeded recommended request limit",
	"Failed to detect schema version",
	"failed to update storage version",
	"rejecting promote learner",
	"failed to promote a member",
}

// Logger returns a logger for etcd's server or client. Their info has the level debug, and each of their messages
// is written at most once a minute. After ctx has ended, their warnings are about stopping, and have that level too.
func Logger(ctx context.Context, log *slog.Logger) *zap.Logger {
	return zap.New(zapcore.NewSamplerWithOptions(core{log: log, stopping: ctx.Err}, time.Minute, 1, 0))
}

type core struct {
	log      *slog.Logger
	stopping func() error
	fields   []zapcore.Field
}

func level(l zapcore.Level) slog.Level {
	switch {
	case l > zapcore.ErrorLevel:
		return slog.LevelError
	case l >= zapcore.WarnLevel: // etcd goes on after its errors
		return slog.LevelWarn
	}
	return slog.LevelDebug
}

func (c core) Enabled(l zapcore.Level) bool {
	return l >= zapcore.InfoLevel && c.log.Enabled(context.Background(), level(l))
}

func (c core) With(fields []zapcore.Field) zapcore.Core {
	return core{c.log, c.stopping, slices.Concat(c.fields, fields)}
}

func (c core) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if !c.Enabled(entry.Level) {
		return checked
	}
	return checked.AddCore(entry, c)
}

func (c core) Write(entry zapcore.Entry, fields []zapcore.Field) error {
	if entry.Level <= zapcore.ErrorLevel && c.stopping() != nil ||
		slices.ContainsFunc(harmless, func(prefix string) bool { return strings.HasPrefix(entry.Message, prefix) }) {
		entry.Level = zapcore.InfoLevel
	}
	values := zapcore.NewMapObjectEncoder()
	for _, f := range slices.Concat(c.fields, fields) {
		f.AddTo(values)
	}
	var attrs []slog.Attr
	for _, name := range slices.Sorted(maps.Keys(values.Fields)) {
		value := values.Fields[name]
		if text, ok := value.(string); ok && len(text) > maxValueLength && entry.Level <= zapcore.ErrorLevel {
			value = text[:maxValueLength] + "..."
		}
		attrs = append(attrs, slog.Any(name, value))
	}
	c.log.LogAttrs(context.Background(), level(entry.Level), "etcd: "+entry.Message, attrs...)
	return nil
}

func (core) Sync() error { return nil }

// Metrics is a collector of etcd's metrics, which etcd keeps in the registry of the whole process.
type Metrics struct{}

// Describe implements prometheus.Collector. It describes nothing, because etcd adds metrics when it starts.
func (Metrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (Metrics) Collect(out chan<- prometheus.Metric) {
	registry, ok := prometheus.DefaultGatherer.(prometheus.Collector)
	if !ok {
		return
	}
	all := make(chan prometheus.Metric)
	go func() {
		defer close(all)
		registry.Collect(all)
	}()
	for metric := range all {
		// The others are the metrics of Go and the process, which every service has already.
		if text := metric.Desc().String(); strings.Contains(text, `fqName: "etcd_`) || strings.Contains(text, `fqName: "grpc_`) {
			out <- metric
		}
	}
}
