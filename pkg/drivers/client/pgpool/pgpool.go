// Package pgpool connects the state stores, the configuration store and the binding to PostgreSQL. It reads the
// settings that they share, and logs in with a password, Entra ID or AWS IAM.
package pgpool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	auth "github.com/dapr/components-contrib/common/authentication/postgresql"
	"github.com/dapr/components-contrib/common/aws"
	"github.com/dapr/kit/logger"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
)

const defaultTimeout = 20 * time.Second

// Settings are those that all components for PostgreSQL have.
type Settings struct {
	auth.PostgresAuthMetadata `mapstructure:",squash"`
	aws.DeprecatedPostgresIAM `mapstructure:",squash"`

	Timeout time.Duration `mapstructure:"timeout" mapstructurealiases:"timeoutInSeconds"`
}

// Pool has the connections of one component.
type Pool struct {
	pool   *pgxpool.Pool
	config *pgxpool.Config
	gate   *conns.Gate
	risks  *driverreport.RiskWatcher
	probed *driverreport.ServerWatcher

	timeout     time.Duration
	connections conns.Group
	readers     chan struct{} // the slots of Read

	// refused says that a server has refused a write since the connections were last replaced, which reconnects limits.
	refused    atomic.Bool
	reconnects *rate.Limiter
	// wantsPrimary makes the next connection search for the preferred server. That is nil before the first search.
	wantsPrimary atomic.Bool
	searching    sync.Mutex
	preferred    atomic.Pointer[server]
}

// Open connects to the server. properties are all settings of the component, for the login at a cloud.
func Open(ctx context.Context, log logger.Logger, s Settings, properties map[string]string) (*Pool, error) {
	if s.Timeout < 0 {
		return nil, fmt.Errorf("timeout is %v: set a positive duration, such as 20s", s.Timeout)
	}
	address, hostAddr, err := connectionURL(log, s)
	if err != nil {
		return nil, err
	}
	if dryrun.Active(ctx) { // the clients of the clouds look for credentials at once
		s.UseAzureAD = false
		s.UseAWSIAM = false
	}
	config, err := configure(ctx, log, s, address, hostAddr, maps.Clone(properties))
	if err != nil {
		return nil, err
	}
	if err := dryrun.Stop(ctx); err != nil {
		return nil, err
	}
	p := &Pool{config: config, timeout: cmp.Or(s.Timeout, defaultTimeout), reconnects: rate.NewLimiter(rate.Every(reconnectInterval), 1)}
	p.gate = p.newGate(log)
	p.readers = make(chan struct{}, readerSlots(config.MaxConns))
	p.followFailovers(config, address.Query())
	explainPoolerErrors(config.ConnConfig)
	if p.pool, err = pgxpool.NewWithConfig(context.WithoutCancel(ctx), config); err != nil {
		return nil, err
	}
	ctx, cancel := p.Limit(ctx)
	defer cancel()
	if err := p.pool.Ping(ctx); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

func configure(ctx context.Context, log logger.Logger, s Settings, address *url.URL, hostAddr string, properties map[string]string) (*pgxpool.Config, error) {
	// The library would add the single settings to the connection string without quotes.
	login := auth.PostgresAuthMetadata{
		ConnectionString: address.String(), ConnectionMaxIdleTime: s.ConnectionMaxIdleTime, QueryExecMode: s.QueryExecMode,
		UseAzureAD: s.UseAzureAD, UseAWSIAM: s.UseAWSIAM && !s.UseAzureAD,
	}
	if err := login.InitWithMetadata(properties, auth.InitWithMetadataOpts{AzureADEnabled: true, AWSIAMEnabled: true}); err != nil {
		return nil, err
	}
	config, err := login.GetPgxPoolConfig()
	if invalid, ok := errors.AsType[*pgconn.ParseConfigError](err); ok {
		invalid.ConnString = "connectionString" // pgx does not hide a password in the query of a URL
		return nil, invalid
	}
	if err != nil {
		return nil, err
	}
	if login.UseAWSIAM {
		options, err := login.BuildAwsIamOptions(log, properties)
		if err == nil {
			err = loginWithIAM(ctx, config, *options)
		}
		if err != nil {
			return nil, fmt.Errorf("useAWSIAM: %w", err)
		}
		if !address.Query().Has("pool_max_conn_lifetime") {
			config.MaxConnLifetime = iamLifetime
		}
	}
	if hostAddr != "" { // the name of the host is still what the certificate must have
		config.ConnConfig.LookupFunc = func(context.Context, string) ([]string, error) { return strings.Split(hostAddr, ","), nil }
	}
	if s.MaxConns > 0 {
		config.MaxConns = int32(min(s.MaxConns, math.MaxInt32))
	}
	config.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		ctx, cancel := context.WithTimeout(ctx, cmp.Or(s.Timeout, defaultTimeout))
		defer cancel()
		return watchClient(ctx, log, conn)
	}
	return config, nil
}

// Close waits for the connections that are in use, and closes all.
func (p *Pool) Close() {
	p.risks.Stop()
	p.probed.Stop()
	p.pool.Close()
}

// CachesStatements reports whether connections keep their statements prepared, as queryExecMode says, and can
// cache only their descriptions instead.
func (p *Pool) CachesStatements() bool {
	c := p.config.ConnConfig
	return c.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement && c.DescriptionCacheCapacity > 0
}

// Limit returns a context for one round trip, which ends after the component's timeout.
func (p *Pool) Limit(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, p.timeout)
}

// Connect opens a connection outside the pool. The caller must close it.
func (p *Pool) Connect(ctx context.Context) (*pgx.Conn, error) {
	ctx, cancel := p.Limit(ctx)
	defer cancel()
	config := p.config.Copy()
	if config.BeforeConnect != nil {
		if err := config.BeforeConnect(ctx, config.ConnConfig); err != nil {
			return nil, err
		}
	}
	conn, err := pgx.ConnectConfig(ctx, config.ConnConfig)
	if err != nil {
		return nil, err
	}
	if err := config.AfterConnect(ctx, conn); err != nil { // it fails only if the connection is closed
		return nil, err
	}
	return conn, nil
}

var namePart = regexp.MustCompile(`"(?:[^"]|"")+"|[^."]+`)

// Table returns the parts of a name such as shop.Orders, as SQL reads it: in lower case, unless a part is in double quotes.
func Table(name string) pgx.Identifier {
	parts := namePart.FindAllString(strings.TrimSpace(name), -1)
	for i, part := range parts {
		if part[0] == '"' {
			parts[i] = strings.ReplaceAll(part[1:len(part)-1], `""`, `"`)
			continue
		}
		parts[i] = strings.Map(func(c rune) rune {
			if 'A' <= c && c <= 'Z' { // PostgreSQL leaves other letters as they are
				return c - 'A' + 'a'
			}
			return c
		}, part)
	}
	return parts
}

// Code returns the SQLSTATE of an error from the server, and "" for other errors.
func Code(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}
