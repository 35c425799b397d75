package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"
	"github.com/dapr/kit/retry"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
)

// settings holds the parsed metadata. docs/reference/settings.md explains the exported fields; the others are derived from them.
type settings struct {
	Brokers  string `mapstructure:"brokers"`
	Version  string `mapstructure:"version"`
	ClientID string `mapstructure:"clientID"`

	AuthType      string `mapstructure:"authType"`
	SASLUsername  string `mapstructure:"saslUsername"`
	SASLPassword  string `mapstructure:"saslPassword"`
	SASLMechanism string `mapstructure:"saslMechanism"`
	DisableTLS    bool   `mapstructure:"disableTls"`
	SkipVerify    bool   `mapstructure:"skipVerify"`
	CACert        string `mapstructure:"caCert"`
	ClientCert    string `mapstructure:"clientCert"`
	ClientKey     string `mapstructure:"clientKey"`

	OIDCTokenEndpoint       string `mapstructure:"oidcTokenEndpoint"`
	OIDCClientID            string `mapstructure:"oidcClientID"`
	OIDCClientSecret        string `mapstructure:"oidcClientSecret"`
	OIDCScopes              string `mapstructure:"oidcScopes"`
	OIDCExtensions          string `mapstructure:"oidcExtensions"`
	OIDCClientAssertionCert string `mapstructure:"oidcClientAssertionCert"`
	OIDCClientAssertionKey  string `mapstructure:"oidcClientAssertionKey"`
	OIDCKid                 string `mapstructure:"oidcKid"`
	OIDCAudience            string `mapstructure:"oidcAudience"`
	OIDCResource            string `mapstructure:"oidcResource"`

	ConsumerGroup        string        `mapstructure:"consumerGroup"`
	InitialOffset        string        `mapstructure:"initialOffset"`
	RebalanceStrategy    string        `mapstructure:"consumerGroupRebalanceStrategy"`
	IsolationLevel       string        `mapstructure:"consumerIsolationLevel"`
	HeartbeatInterval    time.Duration `mapstructure:"heartbeatInterval"`
	SessionTimeout       time.Duration `mapstructure:"sessionTimeout"`
	ConsumeRetryEnabled  bool          `mapstructure:"consumeRetryEnabled"`
	ConsumeRetryInterval time.Duration `mapstructure:"consumeRetryInterval"`
	FetchMin             int32         `mapstructure:"consumerFetchMin"`
	FetchDefault         int32         `mapstructure:"consumerFetchDefault"`
	ChannelBufferSize    int           `mapstructure:"channelBufferSize"`

	RequiredAcks    string `mapstructure:"producerRequiredAcks"`
	RetryMax        int    `mapstructure:"producerRetryMax"`
	MaxMessageBytes int    `mapstructure:"maxMessageBytes"`
	Compression     string `mapstructure:"compression"`

	EscapeHeaders  bool   `mapstructure:"escapeHeaders"`
	ExcludeHeaders string `mapstructure:"excludeHeaderMetaRegex"`

	DialTimeout       time.Duration `mapstructure:"dialTimeout"`
	ReadTimeout       time.Duration `mapstructure:"readTimeout"`
	WriteTimeout      time.Duration `mapstructure:"writeTimeout"`
	MetadataTimeout   time.Duration `mapstructure:"metadataTimeout"`
	MetadataRefresh   time.Duration `mapstructure:"clientConnectionTopicMetadataRefreshInterval"`
	KeepAliveInterval time.Duration `mapstructure:"clientConnectionKeepAliveInterval"`

	SchemaRegistryURL       string        `mapstructure:"schemaRegistryURL"`
	SchemaRegistryAPIKey    string        `mapstructure:"schemaRegistryAPIKey"`
	SchemaRegistryAPISecret string        `mapstructure:"schemaRegistryAPISecret"`
	SchemaCaching           bool          `mapstructure:"schemaCachingEnabled"`
	LatestSchemaTTL         time.Duration `mapstructure:"schemaLatestVersionCacheTTL"`
	UseAvroJSON             bool          `mapstructure:"useAvroJSON"`

	// given has all settings as text, also those of AWS.
	given     map[string]string
	versions  *kversion.Versions // nil for the newest ones that a broker has
	oldest    bool
	groupless bool // set only in the copy of a tail
	balancer  kgo.GroupBalancer
	isolation kgo.IsolationLevel
	acks      kgo.Acks
	codec     kgo.CompressionCodec
	excluded  *regexp.Regexp // may be nil
	retries   retry.Config   // of a failed event
}

func settingNames() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[settings](), &names, metadata.PubSubType) // it fails only for other kinds of types
	return names
}

func readSettings(properties map[string]string, log logger.Logger) (*settings, error) {
	given := broker.WithDefaults(properties, nil)
	maps.DeleteFunc(given, func(_, value string) bool { return value == "" })
	// Unlike the other durations, this one is in milliseconds if it has no unit.
	if n, err := strconv.ParseUint(broker.Setting(given, "consumeRetryInterval"), 10, 32); err == nil {
		broker.Replace(given, "consumeRetryInterval", fmt.Sprint(n, "ms"))
	}
	s := &settings{
		ClientID:            "sarama", // the quotas of a cluster may name it
		ConsumerGroup:       broker.Setting(given, pubsub.RuntimeConsumerIDKey),
		ConsumeRetryEnabled: true, ChannelBufferSize: 256, RetryMax: 5, SchemaCaching: true, LatestSchemaTTL: 5 * time.Minute,
		given: given,
	}
	if err := kitmetadata.DecodeMetadata(maps.Clone(given), s); err != nil {
		return nil, err
	}
	if err := retry.DecodeConfigWithPrefix(&s.retries, given, "backOff"); err != nil {
		return nil, fmt.Errorf("the settings that begin with backOff: %w", err)
	}
	if !s.ConsumeRetryEnabled {
		s.retries.MaxRetries = 0
	}
	s.setDefaults()
	if len(splitList(s.Brokers)) == 0 {
		return nil, errors.New("brokers is missing: list the bootstrap servers as host:port")
	}
	if s.RetryMax < 0 {
		return nil, fmt.Errorf("producerRetryMax is %d, and must not be negative", s.RetryMax)
	}
	if s.HeartbeatInterval >= s.SessionTimeout {
		return nil, fmt.Errorf("heartbeatInterval is %s, and must be less than sessionTimeout, which is %s", s.HeartbeatInterval, s.SessionTimeout)
	}
	if s.ExcludeHeaders != "" {
		var err error
		if s.excluded, err = regexp.Compile(s.ExcludeHeaders); err != nil {
			return nil, fmt.Errorf("excludeHeaderMetaRegex must be a regular expression: %w", err)
		}
	}
	if err := s.readChoices(log); err != nil {
		return nil, err
	}
	return s, s.readVersion()
}

// setDefaults replaces the numbers that must be positive and are not.
func (s *settings) setDefaults() {
	positive(&s.HeartbeatInterval, 3*time.Second)
	positive(&s.SessionTimeout, 10*time.Second)
	positive(&s.ConsumeRetryInterval, 100*time.Millisecond)
	positive(&s.FetchMin, 1)
	positive(&s.FetchDefault, 1<<20)
	positive(&s.MaxMessageBytes, 1<<20)
	positive(&s.DialTimeout, 10*time.Second)
	positive(&s.ReadTimeout, 30*time.Second)
	positive(&s.WriteTimeout, 30*time.Second)
	positive(&s.MetadataTimeout, 30*time.Second)
	positive(&s.MetadataRefresh, 8*time.Minute)
}

func positive[T cmp.Ordered](value *T, standard T) {
	var zero T
	if *value <= zero {
		*value = standard
	}
}

func (s *settings) readChoices(log logger.Logger) error {
	err := errors.Join(
		choose(&s.oldest, "initialOffset", cmp.Or(s.InitialOffset, "newest"), "newest or oldest", map[string]bool{"newest": false, "oldest": true}),
		choose(&s.isolation, "consumerIsolationLevel", cmp.Or(s.IsolationLevel, "read_uncommitted"), "read_committed or read_uncommitted",
			map[string]kgo.IsolationLevel{"read_committed": kgo.ReadCommitted(), "read_uncommitted": kgo.ReadUncommitted()}),
		choose(&s.acks, "producerRequiredAcks", cmp.Or(s.RequiredAcks, "all"), "all, local or none",
			map[string]kgo.Acks{"all": kgo.AllISRAcks(), "local": kgo.LeaderAck(), "none": kgo.NoAck()}),
		choose(&s.codec, "compression", cmp.Or(s.Compression, "none"), "none, gzip, snappy, lz4 or zstd", map[string]kgo.CompressionCodec{
			"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
		}),
	)
	if err != nil {
		return err
	}
	if s.acks == kgo.NoAck() {
		log.Warn("producerRequiredAcks is none, so a publish succeeds even if the broker loses the event")
	}
	// Other members of the group use range if they do not know the strategy.
	s.balancer = kgo.RangeBalancer()
	err = choose(&s.balancer, "consumerGroupRebalanceStrategy", cmp.Or(s.RebalanceStrategy, "range"), "range, roundrobin or sticky",
		map[string]kgo.GroupBalancer{"range": kgo.RangeBalancer(), "roundrobin": kgo.RoundRobinBalancer(), "sticky": kgo.StickyBalancer()})
	if err != nil {
		log.Warnf("%v; the group uses range", err)
	}
	return nil
}

// choose sets the result to the choice that the value of a setting names, in any case. names lists them for the user.
func choose[T any](result *T, setting, value, names string, choices map[string]T) error {
	choice, ok := choices[strings.ToLower(strings.TrimSpace(value))]
	if !ok {
		return fmt.Errorf("%s is %.40q: use %s", setting, value, names)
	}
	*result = choice
	return nil
}

var versionForm = regexp.MustCompile(`^(0\.\d+|[1-9]\d*)\.\d+\.\d+$`)

// readVersion limits the protocol to that of the setting version. A release that the client does not know sets no
// limit, and 0.10 counts as 0.11, which is the oldest protocol that Kafka 4 has.
func (s *settings) readVersion() error {
	if s.Version == "" {
		return nil
	}
	if !versionForm.MatchString(s.Version) {
		return fmt.Errorf("version is %.40q: write it like 3.6.0 or 0.11.0.0, or remove it", s.Version)
	}
	s.versions = kversion.FromString(s.Version)
	if s.versions == nil {
		return nil
	}
	const fetchWithIsolation, oldestFetchOfKafka4, fetchWithZstd = 4, 4, 10
	switch fetch, _ := s.versions.LookupMaxKeyVersion(kmsg.Fetch.Int16()); {
	case s.isolation == kgo.ReadCommitted() && fetch < fetchWithIsolation:
		return fmt.Errorf("consumerIsolationLevel read_committed needs the setting version to be 0.11.0.0 or later, but it is %s", s.Version)
	case s.codec == kgo.ZstdCompression() && fetch < fetchWithZstd:
		return fmt.Errorf("compression zstd needs the setting version to be 2.1.0 or later, but it is %s", s.Version)
	case fetch < oldestFetchOfKafka4 && s.versions.HasKey(kmsg.ApiVersions.Int16()):
		// The examples in Dapr's reference have 0.10.2.0. A broker of that release tells the client its own versions.
		s.versions = kversion.V0_11_0()
	}
	return nil
}

// splitList returns the items between commas, without spaces and empty ones.
func splitList(list string) (items []string) {
	for item := range strings.SplitSeq(list, ",") {
		if trimmed := strings.TrimSpace(item); trimmed != "" {
			items = append(items, trimmed)
		}
	}
	return items
}
