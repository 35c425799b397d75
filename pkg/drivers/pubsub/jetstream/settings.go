package jetstream

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	kitmetadata "github.com/dapr/kit/metadata"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/security"
)

// settings holds the component's parsed metadata.
type settings struct {
	NatsURL       string
	Name          string
	JWT           string
	SeedKey       string
	Token         string
	TLSClientCert string `mapstructure:"tls_client_cert"`
	TLSClientKey  string `mapstructure:"tls_client_key"`
	Domain        string
	APIPrefix     string

	StreamName     string
	DurableName    string
	QueueGroupName string
	AckPolicy      string
	DeliverPolicy  string
	StartSequence  uint64
	StartTime      int64
	AckWait        time.Duration
	BackOff        []time.Duration
	MaxDeliver     int
	MaxAckPending  int
	Replicas       int
	MemoryStorage  bool
	FlowControl    bool // pull consumers always have it
	Heartbeat      time.Duration
	RateLimit      uint64 // in bits per second

	Concurrency     contrib.ConcurrencyMode
	ConcurrencyMode contrib.ConcurrencyMode
}

func decode(properties map[string]string) (s settings, err error) {
	if list := broker.Setting(properties, "backOff"); list != "" { // Dapr's example has brackets
		properties = maps.Clone(properties)
		broker.Replace(properties, "backOff", strings.Trim(list, "[]"))
	}
	if err := kitmetadata.DecodeMetadata(properties, &s); err != nil {
		return s, err
	}
	_, known := deliverPolicies[s.DeliverPolicy]
	switch {
	case s.NatsURL == "":
		err = errors.New("natsURL is missing: write the address of the server, such as nats://localhost:4222")
	case (s.JWT == "") != (s.SeedKey == ""):
		err = errors.New("jwt and seedKey must be given together")
	case (s.TLSClientCert == "") != (s.TLSClientKey == ""):
		err = errors.New("tls_client_cert and tls_client_key must be given together")
	case !known:
		err = fmt.Errorf("deliverPolicy is %q: use all, last, new, sequence or time", s.DeliverPolicy)
	default:
		_, err = contrib.Concurrency(map[string]string{contrib.ConcurrencyKey: broker.Setting(properties, contrib.ConcurrencyKey)})
	}
	return s, err
}

// start returns startTime, or nil.
func (s *settings) start() *time.Time {
	if s.StartTime == 0 {
		return nil
	}
	start := time.Unix(s.StartTime, 0).UTC()
	return &start
}

// isForPull reports whether the driver asks for its events. Otherwise the server pushes them.
func (s *settings) isForPull() bool {
	return s.DurableName == "" && s.QueueGroupName == ""
}

// countsDeliveries reports whether each declared retry can be a delivery of the server. With these settings,
// the server would give up, or choose other pauses.
func (s *settings) countsDeliveries() bool { return s.MaxDeliver <= 0 && len(s.BackOff) == 0 }

func (s *settings) mode() contrib.ConcurrencyMode { return cmp.Or(s.ConcurrencyMode, s.Concurrency) }

// identity returns the options that tell the server who connects.
func (s *settings) identity() []nats.Option {
	options := []nats.Option{nats.Name(cmp.Or(s.Name, "dapr.io - pubsub.jetstream"))}
	if s.TLSClientCert != "" {
		options = append(options, nats.ClientTLSConfig(s.certificate, nil))
	}
	switch {
	case s.JWT != "":
		options = append(options, nats.UserJWTAndSeed(s.JWT, s.SeedKey))
	case s.Token != "":
		options = append(options, nats.Token(s.Token))
	}
	return options
}

// certificate returns the client's certificate. The settings are both paths, or both PEM text.
func (s *settings) certificate() (tls.Certificate, error) {
	const pemStart = "-----BEGIN"
	certIsText := strings.Contains(s.TLSClientCert, pemStart)
	keyIsText := strings.Contains(s.TLSClientKey, pemStart)
	switch {
	case certIsText != keyIsText:
		return tls.Certificate{}, errors.New("tls_client_cert and tls_client_key must both be paths, or both be PEM text")
	case certIsText:
		return tls.X509KeyPair([]byte(s.TLSClientCert), []byte(s.TLSClientKey))
	}
	return security.LoadKeyPair(s.TLSClientCert, s.TLSClientKey)
}

func (s *settings) jetStream(conn *nats.Conn) (jetstream.JetStream, error) {
	options := []jetstream.JetStreamOpt{jetstream.WithPublishAsyncMaxPending(maxUnconfirmed), jetstream.WithPublishAsyncTimeout(longestConfirmation)}
	switch {
	case s.APIPrefix != "":
		return jetstream.NewWithAPIPrefix(conn, s.APIPrefix, options...)
	case s.Domain != "":
		return jetstream.NewWithDomain(conn, s.Domain, options...)
	}
	return jetstream.New(conn, options...)
}

var deliverPolicies = map[string]jetstream.DeliverPolicy{
	"": jetstream.DeliverAllPolicy, "all": jetstream.DeliverAllPolicy,
	"last": jetstream.DeliverLastPolicy, "new": jetstream.DeliverNewPolicy,
	"sequence": jetstream.DeliverByStartSequencePolicy, "time": jetstream.DeliverByStartTimePolicy,
}

// ackPolicies has no entry for the default, which is 0.
var ackPolicies = map[string]jetstream.AckPolicy{"all": jetstream.AckAllPolicy, "none": jetstream.AckNonePolicy}
