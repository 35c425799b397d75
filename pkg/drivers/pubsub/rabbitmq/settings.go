package rabbitmq

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	kitmetadata "github.com/dapr/kit/metadata"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
)

const (
	// defaultPrefetch keeps the sidecar from getting all waiting events at once.
	defaultPrefetch = 100
	// maxPrefetch is the limit of the protocol.
	maxPrefetch = math.MaxUint16
	// maxTTL is the longest time to live that the server accepts.
	maxTTL = 10 * 365 * 24 * time.Hour
)

// consistentHash is the kind of exchange that spreads events over its queues by their routing keys.
const consistentHash = "x-consistent-hash"

// exchangeKinds are those that the driver can declare.
var exchangeKinds = []string{amqp.ExchangeFanout, amqp.ExchangeTopic, amqp.ExchangeDirect, amqp.ExchangeHeaders, consistentHash}

// settings are the metadata of pubsub.rabbitmq.
type settings struct {
	contrib.TLSProperties `mapstructure:",squash"`
	ConnectionString      string
	Host                  string // the former name of ConnectionString
	Protocol              string
	Hostname              string
	Username              string
	Password              string
	SaslExternal          bool
	ClientName            string
	HeartBeat             time.Duration
	ReconnectWait         time.Duration `mapstructure:"reconnectWaitSeconds"`
	ExchangeKind          string
	ExchangeDeclareMode   string
	QueueDeclareMode      string
	Durable               bool
	DeletedWhenUnused     bool
	DeliveryMode          uint8
	PublisherConfirm      bool

	ConsumerID                         string
	Concurrency, ConcurrencyMode       contrib.ConcurrencyMode
	PrefetchCount                      int
	AutoAck                            bool
	EnableDeadLetter                   bool
	RequeueInFailure                   bool
	MaxLen, MaxLenBytes                int64
	PublishMessagePropertiesToMetadata bool

	// expiration is the TTL of events without one, in milliseconds. It may be empty.
	expiration string
	// permanenceChosen says that the user has set DeletedWhenUnused to false. Otherwise exchanges are auto-delete, because
	// Dapr's sidecars cannot use others by default. An exchange has no events, and stays while a queue is bound to it.
	permanenceChosen bool
	// prefetchChosen says that the user has set PrefetchCount.
	prefetchChosen bool
	// ignored names the settings that only the owner of a passive queue can apply.
	ignored []string
}

// readSettings decodes the properties. isTemporary says that the consumerID ends with this sidecar, as {uuid} does.
func readSettings(properties map[string]string, isTemporary bool) (settings, error) {
	s := settings{
		Hostname: "localhost", HeartBeat: 10 * time.Second, ExchangeKind: amqp.ExchangeFanout,
		Durable: true, DeletedWhenUnused: isTemporary, DeliveryMode: amqp.Persistent, PublisherConfirm: true,
	}
	if err := kitmetadata.DecodeMetadata(properties, &s); err != nil {
		return s, err
	}
	s.permanenceChosen = !s.DeletedWhenUnused && broker.Setting(properties, "deletedWhenUnused") != ""
	s.ExchangeDeclareMode = strings.ToLower(cmp.Or(s.ExchangeDeclareMode, declareMode))
	s.QueueDeclareMode = strings.ToLower(cmp.Or(s.QueueDeclareMode, declareMode))
	if s.QueueDeclareMode == passiveMode {
		s.ignored = given(properties, "enableDeadLetter", "maxLen", "maxLenBytes")
		s.EnableDeadLetter = false // the queue may have no dead-letter exchange, so failed events are retried by default
	}
	s.prefetchChosen = broker.Setting(properties, "prefetchCount") != ""
	if !s.prefetchChosen {
		s.PrefetchCount = defaultPrefetch
	}
	if broker.Setting(properties, "requeueInFailure") == "" {
		// Dapr's default is false, which loses a failed event unless there is a dead-letter queue.
		s.RequeueInFailure = !s.EnableDeadLetter
	}
	var err error
	s.expiration, err = expiration(properties)
	if err != nil {
		return s, fmt.Errorf("metadata ttlInSeconds: %w", err)
	}
	return s, s.validate()
}

func (s *settings) validate() error {
	switch {
	case s.DeliveryMode > amqp.Persistent:
		return fmt.Errorf("metadata deliveryMode is %d: use 2 for persistent events, or else 0 or 1", s.DeliveryMode)
	case s.ExchangeDeclareMode != declareMode && s.ExchangeDeclareMode != passiveMode:
		return fmt.Errorf("metadata exchangeDeclareMode is %q: use declare or passive", s.ExchangeDeclareMode)
	case s.QueueDeclareMode != declareMode && s.QueueDeclareMode != passiveMode:
		return fmt.Errorf("metadata queueDeclareMode is %q: use declare or passive", s.QueueDeclareMode)
	case s.ExchangeDeclareMode == declareMode && !slices.Contains(exchangeKinds, s.ExchangeKind):
		return fmt.Errorf("metadata exchangeKind is %q: use one of %s", s.ExchangeKind, strings.Join(exchangeKinds, ", "))
	case !slices.Contains([]contrib.ConcurrencyMode{"", contrib.Single, contrib.Parallel}, s.ConcurrencyMode):
		return fmt.Errorf("metadata concurrencyMode is %q: use single or parallel", s.ConcurrencyMode)
	case s.SaslExternal && (s.ClientCert == "" || s.ClientKey == ""):
		return errors.New("metadata saslExternal authenticates with a certificate: set clientCert and clientKey")
	}
	return checkPrefetch(s.PrefetchCount)
}

func checkPrefetch(count int) error {
	if count < 0 || count > maxPrefetch {
		return fmt.Errorf("metadata prefetchCount is %d: use 1 to %d, or 0 for no limit", count, maxPrefetch)
	}
	return nil
}

// server returns the server that the settings describe.
func (s *settings) server() (*server, error) {
	address := &url.URL{Scheme: cmp.Or(s.Protocol, "amqp"), Host: s.Hostname}
	if text := cmp.Or(s.ConnectionString, s.Host); text != "" {
		var err error
		address, err = broker.ParseURL(text)
		if err != nil {
			return nil, fmt.Errorf("metadata connectionString: %w", err)
		}
		if s.Protocol != "" && s.Protocol != address.Scheme {
			return nil, fmt.Errorf("metadata protocol is %q, but connectionString has another one: remove protocol", s.Protocol)
		}
	}
	if address.User == nil && s.Username != "" {
		address.User = url.UserPassword(s.Username, s.Password)
	}
	server, err := newServer(address, s.TLSProperties)
	if err != nil {
		return nil, err
	}
	server.external = s.SaslExternal
	server.clientName = s.ClientName
	server.heartbeat = s.HeartBeat
	return server, nil
}

// prefetch returns how many unacknowledged events the server sends to a subscription. Unless the user has set a
// limit, the next batch of a bulk subscription fills while the app works on one.
func (s *settings) prefetch(req contrib.SubscribeRequest) int {
	if s.prefetchChosen {
		return s.PrefetchCount
	}
	return min(max(s.PrefetchCount, 2*req.BulkSubscribeConfig.MaxMessagesCount), maxPrefetch)
}

// expiration returns the time to live in the metadata as the property of a message, or "" if it has none.
func expiration(properties map[string]string) (string, error) {
	ttl, ok, err := metadata.TryGetTTL(properties)
	if !ok {
		return "", err
	}
	return strconv.FormatInt(min(ttl, maxTTL).Milliseconds(), 10), nil
}
