package kafka

import (
	"context"
	"crypto/tls"
	"slices"
	"time"

	"github.com/dapr/kit/logger"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// idleTimeout is below the 4 minutes after which the load balancers of some clouds drop a connection.
const idleTimeout = 3 * time.Minute

// cluster makes the clients of a component.
type cluster struct {
	settings *settings
	secure   *tls.Config // nil without TLS
	options  []kgo.Opt
}

// newCluster connects to nothing. Only the authentication at AWS uses ctx.
func newCluster(ctx context.Context, s *settings, log logger.Logger) (*cluster, error) {
	secure, mechanisms, err := authentication(ctx, s, log)
	if err != nil {
		return nil, err
	}
	c := &cluster{settings: s, secure: secure}
	c.options = []kgo.Opt{
		kgo.SeedBrokers(splitList(s.Brokers)...), kgo.ClientID(s.ClientID), kgo.SASL(mechanisms...),
		kgo.RequestTimeoutOverhead(min(max(s.ReadTimeout, 100*time.Millisecond), 15*time.Minute)), // the client's range
		kgo.RetryTimeoutFn(c.retryTimeout), kgo.ConnIdleTimeout(idleTimeout),
		kgo.AllowAutoTopicCreation(), kgo.DisableClientMetrics(), kgo.WithLogger(debugLog{log}),
	}
	if s.versions != nil {
		c.options = append(c.options, kgo.MaxVersions(s.versions))
	}
	return c, nil
}

func (c *cluster) newDialer() *dialer { return newDialer(c.settings, c.secure) }

// newClient returns a client that asks for metadata at most once in refreshPause, as it does while a partition has no leader.
func (c *cluster) newClient(d *dialer, refreshPause time.Duration, options ...kgo.Opt) (*kgo.Client, error) {
	maxAge := min(max(c.settings.MetadataRefresh, 10*time.Millisecond), time.Hour) // the client's range
	own := []kgo.Opt{kgo.Dialer(d.dial), kgo.WithHooks(d), kgo.MetadataMaxAge(maxAge), kgo.MetadataMinAge(min(refreshPause, maxAge))}
	return kgo.NewClient(slices.Concat(c.options, own, options)...)
}

// retryTimeout returns how long a client retries a kind of request.
func (c *cluster) retryTimeout(key int16) time.Duration {
	if key == kmsg.Metadata.Int16() {
		return c.settings.MetadataTimeout
	}
	return c.settings.SessionTimeout // all others concern the group
}

// beforeDeadline returns a context that ends a tenth of the remaining time, and at most a second, before the deadline of
// ctx. The sidecar stops waiting for the driver at that deadline, and would not learn the cause.
func beforeDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return ctx, func() {}
	}
	return context.WithDeadline(ctx, deadline.Add(-min(time.Until(deadline)/10, time.Second)))
}

// debugLog passes the log of a client on at the debug level. The driver reports the failures that matter itself.
type debugLog struct{ log logger.Logger }

// Level implements kgo.Logger.
func (l debugLog) Level() kgo.LogLevel {
	if l.log.IsOutputLevelEnabled(logger.DebugLevel) {
		return kgo.LogLevelInfo
	}
	return kgo.LogLevelNone
}

// Log implements kgo.Logger.
func (l debugLog) Log(_ kgo.LogLevel, message string, pairs ...any) {
	l.log.Debugf("%s %v", message, pairs)
}
