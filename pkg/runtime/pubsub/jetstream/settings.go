package jetstream

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	kitmetadata "github.com/dapr/kit/metadata"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/hyperdapr/dapr/pkg/security"
)

// settings are those of the component, except the ones for consumers of the library.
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

	Concurrency     contrib.ConcurrencyMode
	ConcurrencyMode contrib.ConcurrencyMode
}

func decode(properties map[string]string) (s settings, err error) {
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
		_, err = contrib.Concurrency(properties)
	}
	return s, err
}

// isForPull reports whether this package can subscribe with the settings. Otherwise they are for the
// consumers of the library, to which the server pushes events.
func (s *settings) isForPull() bool {
	return s.DurableName == "" && s.QueueGroupName == ""
}

// countsDeliveries reports whether each declared retry can be a delivery of the server. With these settings,
// the server would give up, or choose other pauses.
func (s *settings) countsDeliveries() bool { return s.MaxDeliver <= 0 && len(s.BackOff) == 0 }

func (s *settings) mode() contrib.ConcurrencyMode { return cmp.Or(s.ConcurrencyMode, s.Concurrency) }

func (s *settings) connect(disconnected func()) (*nats.Conn, error) {
	options := []nats.Option{
		nats.Name(cmp.Or(s.Name, "dapr.io - pubsub.jetstream")),
		nats.MaxReconnects(-1), nats.IgnoreAuthErrorAbort(), // by default, it gives up after a while
		nats.ReconnectWait(500 * time.Millisecond), nats.DisconnectErrHandler(func(*nats.Conn, error) { disconnected() }),
	}
	switch {
	case s.JWT != "":
		options = append(options, nats.UserJWTAndSeed(s.JWT, s.SeedKey))
	case s.TLSClientCert != "":
		options = append(options, nats.ClientTLSConfig(func() (tls.Certificate, error) {
			return security.LoadKeyPair(s.TLSClientCert, s.TLSClientKey)
		}, nil))
	case s.Token != "":
		options = append(options, nats.Token(s.Token))
	}
	return nats.Connect(s.NatsURL, options...)
}

func (s *settings) jetStream(conn *nats.Conn) (jetstream.JetStream, error) {
	switch {
	case s.APIPrefix != "":
		return jetstream.NewWithAPIPrefix(conn, s.APIPrefix)
	case s.Domain != "":
		return jetstream.NewWithDomain(conn, s.Domain)
	}
	return jetstream.New(conn)
}

var deliverPolicies = map[string]jetstream.DeliverPolicy{
	"": jetstream.DeliverAllPolicy, "all": jetstream.DeliverAllPolicy,
	"last": jetstream.DeliverLastPolicy, "new": jetstream.DeliverNewPolicy,
	"sequence": jetstream.DeliverByStartSequencePolicy, "time": jetstream.DeliverByStartTimePolicy,
}

// ackPolicies has no entry for the default, which is 0.
var ackPolicies = map[string]jetstream.AckPolicy{"all": jetstream.AckAllPolicy, "none": jetstream.AckNonePolicy}
