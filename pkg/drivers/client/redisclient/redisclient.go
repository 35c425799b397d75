// Package redisclient connects drivers to a Redis server, a cluster or Sentinel, with the settings of
// components-contrib. Unlike the client of that library, it can send a command at most once.
package redisclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/dapr/components-contrib/common/authentication/azure"
	library "github.com/dapr/components-contrib/common/component/redis"
	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/drivers/client/azureclient"
	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// Client is a pool of connections. It is safe for concurrent use.
type Client struct {
	redis.UniversalClient
	// Settings holds the connection options from the component's metadata.
	Settings library.Settings

	connections conns.Group
	gates       *gates
	risks       *driverreport.RiskWatcher
	probed      *driverreport.ServerWatcher
	// lostTopic is nil unless NoteLostTopic was called.
	lostTopic atomic.Pointer[string]
}

// Close closes the connections.
func (c *Client) Close() error {
	c.risks.Stop()
	c.probed.Stop()
	return c.UniversalClient.Close()
}

// ForStore returns a client with the defaults of state and lock stores. Without a readTimeout,
// it waits for a response until the deadline of the context, because it cannot ask again.
func ForStore(ctx context.Context, properties map[string]string) (*Client, error) {
	defaults := library.Settings{RedisMaxRetries: 3, RedisMinRetryInterval: library.Duration(2 * time.Second), ReadTimeout: -1}
	// These are older names of the settings.
	if retries, err := strconv.Atoi(properties["maxRetries"]); err == nil {
		defaults.RedisMaxRetries = retries
	}
	if nanoseconds, err := strconv.ParseInt(properties["maxRetryBackoff"], 10, 64); err == nil {
		defaults.RedisMinRetryInterval = library.Duration(nanoseconds)
	}
	// With Sentinel and redisType cluster, the library has selected redisDB only since Redis 7. The values are there.
	c, err := connect(ctx, properties, defaults, true)
	if err != nil || c.Settings.RedisType != library.ClusterType || c.Settings.DB == 0 {
		return c, err
	}
	info, err := c.Info(ctx, "server").Result()
	mayNotAsk := redis.HasErrorPrefix(err, "NOPERM")
	if mayNotAsk || err == nil && !oldVersion.MatchString(info) {
		return c, nil
	}
	if err := errors.Join(err, c.Close()); err != nil {
		return nil, err
	}
	return New(ctx, properties, defaults)
}

var oldVersion = regexp.MustCompile(`redis_version:[1-6]\.`)

// New returns a client for the metadata of a component, with the defaults for what that lacks. The
// client connects at its first command.
func New(ctx context.Context, properties map[string]string, defaults library.Settings) (*Client, error) {
	return connect(ctx, properties, defaults, false)
}

// connect is New. With redisType cluster, it selects redisDB only behind Sentinel, and only if selectDB is true.
func connect(ctx context.Context, properties map[string]string, defaults library.Settings, selectDB bool) (*Client, error) {
	c, properties := &Client{Settings: defaults, gates: new(gates)}, maps.Clone(properties)
	s := &c.Settings
	for name, value := range properties {
		// Later errors would quote the address, with the password in it.
		if strings.EqualFold(name, "redisHost") && strings.ContainsAny(value, "@/=") {
			return nil, errors.New("metadata redisHost is not an address: write only host and port, such as localhost:6379, " +
				"and use redisUsername, redisPassword, redisDB and enableTLS for the rest")
		}
	}
	if err := s.Decode(properties); err != nil {
		return nil, err
	}
	if s.Host == "" {
		return nil, errors.New("metadata redisHost is missing: write the server's address, such as localhost:6379")
	}
	if s.PoolSize < 0 {
		return nil, fmt.Errorf("metadata poolSize is %d: write a positive number, or remove it", s.PoolSize)
	}
	if s.DialTimeout < 0 {
		return nil, errors.New("metadata dialTimeout is negative: write a duration such as 5s, or remove it")
	}
	if s.RedisType == library.ClusterType && !(s.Failover && selectDB) {
		s.DB = 0
	}
	o := options(s)
	if s.EnableTLS {
		o.TLSConfig = &tls.Config{InsecureSkipVerify: s.InsecureSkipTLSVerify} //nolint:gosec // the user decides
		if err := s.SetCertificate(func(c *tls.Certificate) { o.TLSConfig.Certificates = []tls.Certificate{*c} }); err != nil {
			return nil, fmt.Errorf("metadata clientCert and clientKey: %w", err)
		}
	}
	if err := dryrun.Stop(ctx); err != nil {
		return nil, err
	}
	if s.UseEntraID {
		if err := authenticate(ctx, s, properties, o); err != nil {
			return nil, err
		}
	}
	o.Dialer = dialer(o, &c.connections)
	c.UniversalClient = c.newClient(o)
	return c, nil
}

const (
	// defaultIdleTimeout is below the 10 minutes after which Azure closes a connection.
	defaultIdleTimeout = 5 * time.Minute
	// tokenMargin is how long a token of Entra ID is at least still valid: Azure's client renews it 5 minutes before its end.
	tokenMargin = 4 * time.Minute
)

func options(s *library.Settings) *redis.UniversalOptions {
	o := &redis.UniversalOptions{
		Addrs: strings.Split(s.Host, ","), DB: s.DB, Username: s.Username, Password: s.Password,
		SentinelUsername: s.SentinelUsername, SentinelPassword: s.SentinelPassword, IsClusterMode: s.RedisType == library.ClusterType,
		MaxRetries: s.RedisMaxRetries, MinRetryBackoff: time.Duration(s.RedisMinRetryInterval), MaxRetryBackoff: time.Duration(s.RedisMaxRetryInterval),
		DialTimeout: time.Duration(s.DialTimeout), ReadTimeout: time.Duration(s.ReadTimeout), WriteTimeout: time.Duration(s.WriteTimeout),
		PoolSize: s.PoolSize, MinIdleConns: s.MinIdleConns, PoolTimeout: time.Duration(s.PoolTimeout),
		ConnMaxLifetime: time.Duration(s.MaxConnAge), ConnMaxIdleTime: cmp.Or(time.Duration(s.IdleTimeout), defaultIdleTimeout),
		ContextTimeoutEnabled: true,
	}
	// With -2, go-redis would set no deadline at all, not even that of the context.
	o.ReadTimeout = max(o.ReadTimeout, -1)
	o.WriteTimeout = max(o.WriteTimeout, -1)
	if s.Failover {
		o.MasterName = s.SentinelMasterName
	}
	return o
}

// authenticate makes every new connection use a valid token of Entra ID, and leave the pool before that expires.
func authenticate(ctx context.Context, s *library.Settings, properties map[string]string, o *redis.UniversalOptions) error {
	if _, err := s.InitEntraID(ctx, &properties); err != nil { // It finds the user's name, and keeps its credential to itself.
		return err
	}
	environment, err := azure.NewEnvironmentSettings(properties)
	if err != nil {
		return err
	}
	credential, err := environment.GetTokenCredential()
	if err != nil {
		return err
	}
	if o.ConnMaxLifetime <= 0 || o.ConnMaxLifetime > tokenMargin {
		o.ConnMaxLifetime = tokenMargin
	}
	login := azureclient.Bind(ctx, credential) // the pool and pipelines connect with contexts of their own
	o.CredentialsProviderContext = func(ctx context.Context) (string, string, error) {
		token, err := login.GetToken(ctx, policy.TokenRequestOptions{Scopes: []string{"https://redis.azure.com/.default"}})
		return s.Username, token.Token, err
	}
	return nil
}

// EachPrimary calls f for each server that has keys, and in a cluster for several at the same time.
func (c *Client) EachPrimary(ctx context.Context, f func(context.Context, *redis.Client) error) error {
	if cluster, ok := c.UniversalClient.(*redis.ClusterClient); ok {
		return cluster.ForEachMaster(ctx, f)
	}
	return f(ctx, c.UniversalClient.(*redis.Client))
}

// Primary returns the server that has the key, as far as the client knows.
func (c *Client) Primary(ctx context.Context, key string) (*redis.Client, error) {
	if cluster, ok := c.UniversalClient.(*redis.ClusterClient); ok {
		return cluster.MasterForKey(ctx, key)
	}
	return c.UniversalClient.(*redis.Client), nil
}

// Sender is a client or a connection.
type Sender interface {
	Process(context.Context, redis.Cmder) error
}

// unrepeatable is a command that go-redis does not send again after a time-out or a lost connection. No
// setting does that: the client of a cluster repeats commands also with MaxRetries -1.
type unrepeatable struct{ redis.Cmder }

// NoRetry implements redis.Cmder.
func (unrepeatable) NoRetry() bool { return true }

// Send sends a command once and returns it with its response.
func Send(ctx context.Context, to Sender, args ...any) *redis.Cmd {
	command := redis.NewCmd(ctx, args...)
	command.SetErr(to.Process(ctx, unrepeatable{command}))
	return command
}

// Once sends a command that must not be executed twice, and returns it with its response.
func (c *Client) Once(ctx context.Context, args ...any) (command *redis.Cmd) {
	_ = c.WhileRefused(ctx, func() error {
		command = Send(ctx, c, args...)
		return command.Err()
	})
	return command
}

// Exec sends the commands of a pipeline. Afterwards each has its response or an error. go-redis leaves them all
// without either if the server refuses the connection, as for a wrong password.
func Exec(ctx context.Context, pipe redis.Pipeliner) {
	commands, err := pipe.Exec(ctx)
	if err == nil || firstErr(commands) != nil {
		return
	}
	setErr(commands, err)
}

// Refused reports whether WhileRefused may call again after this error.
func Refused(err error) bool { return err != nil && (moves(err) || refused(err)) }

// WhileRefused calls send, and again while its error shows that no server has executed the command. In a
// cluster, it follows a key to another server until ctx ends. After other refusals, it tries redisMaxRetries more times.
func (c *Client) WhileRefused(ctx context.Context, send func() error) error {
	const movePause, maxPause = 10 * time.Millisecond, 500 * time.Millisecond
	cluster, isCluster := c.UniversalClient.(*redis.ClusterClient)
	for retries := cmp.Or(c.Settings.RedisMaxRetries, 3); ; {
		err, pause := send(), movePause
		_, moved := redis.IsMovedError(err)
		switch {
		case err == nil:
			return nil
		case moved && !isCluster: // this client cannot follow
			return err
		case moves(err):
		case refused(err) && retries > 0:
			retries--
			pause = min(time.Duration(c.Settings.RedisMinRetryInterval), maxPause)
		default:
			return err
		}
		if isCluster {
			cluster.ReloadState(ctx)
		}
		if !backoff.Sleep(ctx, pause) {
			return err
		}
	}
}

// moves reports whether the keys of a command have moved to another server of the cluster, or are on their way.
func moves(err error) bool {
	_, moved := redis.IsMovedError(err)
	_, moving := redis.IsAskError(err)
	return moved || moving || redis.IsTryAgainError(err)
}

func refused(err error) bool {
	var network *net.OpError
	return errors.As(err, &network) && network.Op == "dial" || errors.Is(err, errFull) ||
		redis.IsReadOnlyError(err) || redis.IsLoadingError(err) || redis.IsClusterDownError(err) || redis.IsMasterDownError(err)
}

// Replicas returns how many replicas are connected to a server, from its response to INFO replication, and
// how many of them are still copying the data.
func Replicas(info string) (connected, copying int) {
	for line := range strings.Lines(info) {
		if n, ok := strings.CutPrefix(strings.TrimSpace(line), "connected_slaves:"); ok {
			connected, _ = strconv.Atoi(n) // 0 if it is not a number
		}
	}
	return connected, strings.Count(info, ",state=") - strings.Count(info, ",state=online")
}
