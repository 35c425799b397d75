package kafka_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/dapr/components-contrib/bindings"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Settings of pubsub.kafka and bindings.kafka: brokers, clientID, consumerGroup, consumerID, sessionTimeout, consumerFetchMin, version.
func TestSettingsReachTheBroker(t *testing.T) {
	forBoth(t, func(s *server) {
		joins, fetches := watch[*kmsg.JoinGroupRequest](s, kmsg.JoinGroup), watch[*kmsg.FetchRequest](s, kmsg.Fetch)
		s.write("orders", 0, "a")
		c := s.open(values{
			"brokers": " " + s.ListenAddrs()[0] + ", ", "clientID": "till", "consumerGroup": "", "consumerID": "shop",
			"sessionTimeout": "17s", "consumerFetchMin": "3", "version": "2.0.0",
		})
		c.subscribe(nil, nil).expect("a")
		require.NoError(s.t, c.publish("b", nil))
		require.Equal(s.t, "till", s.GroupInfo("shop").Members[0].ClientID)
		require.EqualValues(s.t, 17_000, joins.list()[0].SessionTimeoutMillis)
		require.Equal(s.t, "range", joins.list()[0].Protocols[0].Name)
		require.EqualValues(s.t, 3, fetches.list()[0].MinBytes)
		require.EqualValues(s.t, 8, fetches.list()[0].Version)

		s.open(values{"consumerID": "ignored"}).subscribe(nil, nil).next()
		require.Equal(s.t, "sarama", s.GroupInfo("app").Members[0].ClientID)
	})
}

// With the defaults, these requests would take minutes.
//
// Settings of pubsub.kafka and bindings.kafka: heartbeatInterval, clientConnectionTopicMetadataRefreshInterval.
func TestIntervals(t *testing.T) {
	forBoth(t, func(s *server) {
		heartbeats, refreshes := watch[*kmsg.HeartbeatRequest](s, kmsg.Heartbeat), watch[*kmsg.MetadataRequest](s, kmsg.Metadata)
		s.open(values{"heartbeatInterval": "10ms", "clientConnectionTopicMetadataRefreshInterval": "20ms"}).subscribe(nil, nil)
		heartbeats.await(s.t, 30)
		refreshes.await(s.t, 30)
	})
}

// Settings of pubsub.kafka and bindings.kafka: dialTimeout, readTimeout, metadataTimeout.
func TestTimeoutsEndTheWaitForASilentBroker(t *testing.T) {
	forBoth(t, func(s *server) {
		silent, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(s.t, err)
		defer silent.Close()
		for name, authType := range map[string]string{"dialTimeout": "certificate", "readTimeout": "none", "metadataTimeout": "none"} {
			settings := values{
				"brokers": silent.Addr().String(), "authType": authType, "caCert": newAuthority(s.t).pem,
				"dialTimeout": "10m", "readTimeout": "10m", "metadataTimeout": "10m",
			}
			settings[name] = "100ms"
			failure := make(chan error, 1)
			go func() {
				_, err := s.tryOpen(settings)
				failure <- err
			}()
			select {
			case err := <-failure:
				require.Regexp(s.t, "timeout|deadline", err, name)
			case <-time.After(9 * time.Second): // the shortest default is 10 seconds
				s.t.Fatal(name, " has no effect")
			}
		}
	})
}

func TestInvalidSettings(t *testing.T) {
	forBoth(t, func(s *server) {
		for want, settings := range map[string]values{
			"brokers is missing":                 {"brokers": " , "},
			"use none, certificate, password":    {"authType": ""},
			"needs the setting saslPassword":     {"authType": "password", "saslUsername": "u"},
			"needs the setting caCert":           {"authType": "certificate"},
			"caCert must be":                     {"caCert": "ca.pem"},
			"needs the setting clientCert":       {"authType": "", "authRequired": "true"},
			"remove disableTls":                  {"authType": "mtls", "disableTls": "true"},
			"needs the setting oidcClientSecret": {"authType": "oidc", "oidcTokenEndpoint": "e", "oidcClientID": "c"},
			"needs the setting region":           {"authType": "awsiam"},
			"use newest or oldest":               {"initialOffset": "latest"},
			"use all, local or none":             {"producerRequiredAcks": "1"},
			"use none, gzip":                     {"compression": "zip"},
			"must not be negative":               {"producerRetryMax": "-1"},
			"less than sessionTimeout":           {"heartbeatInterval": "10s"},
			"write it like 3.6.0":                {"version": "3"},
			"2.1.0 or later":                     {"version": "2.0.0", "compression": "zstd"},
			"must be a regular expression":       {"excludeHeaderMetaRegex": "*"},
			"sessionTimeout":                     {"sessionTimeout": "soon"},
		} {
			_, err := s.tryOpen(settings)
			require.ErrorContains(s.t, err, want)
		}
		for _, settings := range []values{{"authType": "", "authRequired": "false"}, {"version": "99.0.0"}, {"consumerGroupRebalanceStrategy": "other"}} {
			s.open(settings)
		}
	})
}

func TestABindingNeedsAGroupOnlyToRead(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	s.binding = true
	c := s.open(values{"consumerGroup": ""})
	require.NoError(t, c.publish("x", nil))
	err := c.Closer.(bindings.InputBinding).Read(t.Context(), func(context.Context, *bindings.ReadResponse) ([]byte, error) { return nil, nil })
	require.ErrorContains(t, err, "consumerGroup")
}
