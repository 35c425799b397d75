package brokers

import (
	"net"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/test/helpers/natstest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// together runs tests that mostly wait at the same time.
func together(t *testing.T, tests map[string]func(*testing.T)) {
	t.Helper()
	var group sync.WaitGroup
	for name, test := range tests {
		group.Go(func() { t.Run(name, test) })
	}
	group.Wait()
}

func TestJetStreamRecovers(t *testing.T) {
	tier.Second(t, "waits for the driver's checks")
	t.Parallel()
	tests := make(map[string]func(*testing.T))
	for kind, setting := range map[string]string{"pull": "name", "durable": "durableName", "group": "queueGroupName"} {
		with := func(fault func(jetstream.JetStream, *servers.Cable) pubsubtest.Fault) func(*testing.T) {
			return func(t *testing.T) {
				server := natstest.JetStream(t, "orders")
				conn, err := nats.Connect(server)
				require.NoError(t, err)
				defer conn.Close()
				admin, err := jetstream.New(conn)
				require.NoError(t, err)
				cable := servers.NewCable(t, server)
				spec := brokerOf("pubsub.jetstream", map[string]string{"natsURL": "nats://" + cable.Address, setting: "shop"}).Component
				pubsubtest.Recovers(t, spec, "orders", fault(admin, cable))
			}
		}
		tests[kind+", hang"] = with(func(_ jetstream.JetStream, cable *servers.Cable) pubsubtest.Fault {
			return pubsubtest.Fault{Cause: func(*testing.T) { cable.Hang() }}
		})
		tests[kind+", lost consumer"] = with(func(admin jetstream.JetStream, _ *servers.Cable) pubsubtest.Fault {
			return pubsubtest.Fault{Cause: func(t *testing.T) {
				stream, err := admin.Stream(t.Context(), "events")
				require.NoError(t, err)
				require.NoError(t, stream.DeleteConsumer(t.Context(), <-stream.ConsumerNames(t.Context()).Name()))
			}}
		})
		tests[kind+", lost stream"] = with(func(admin jetstream.JetStream, _ *servers.Cable) pubsubtest.Fault {
			return pubsubtest.Fault{
				Cause:  func(t *testing.T) { require.NoError(t, admin.DeleteStream(t.Context(), "events")) },
				Reason: "find the stream of the topic orders",
				Repair: func(t *testing.T) {
					_, err := admin.CreateStream(t.Context(), jetstream.StreamConfig{Name: "events", Subjects: []string{"orders"}})
					require.NoError(t, err)
				},
			}
		})
	}
	together(t, tests)
}

func TestJetStreamCountsOnlyWhatTheAppHasSeen(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"natsURL": "nats://" + natstest.JetStream(t, "orders"), "maxDeliver": "1", "concurrencyMode": "single"}
	pubsubtest.CountsOnlySeen(t, brokerOf("pubsub.jetstream", settings).Component, "orders")
}

func TestRedisRecovers(t *testing.T) {
	tier.Second(t, "waits for the driver's timeouts")
	t.Parallel()
	command := func(address string, args ...any) func(*testing.T) {
		return func(t *testing.T) {
			admin := redis.NewClient(&redis.Options{Addr: address})
			defer admin.Close()
			require.NoError(t, admin.Do(t.Context(), args...).Err())
		}
	}
	recovers := func(t *testing.T, address string, fault pubsubtest.Fault) {
		pubsubtest.Recovers(t, brokerOf("pubsub.redis", map[string]string{"redisHost": address}).Component, "orders", fault)
	}
	together(t, map[string]func(*testing.T){
		"hang": func(t *testing.T) {
			cable := servers.NewCable(t, servers.Redis(t))
			recovers(t, cable.Address, pubsubtest.Fault{Cause: func(*testing.T) { cable.Hang() }})
		},
		"demotion": func(t *testing.T) {
			pair := servers.RedisWithReplica(t)
			cable := servers.NewCable(t, pair.Primary)
			recovers(t, cable.Address, pubsubtest.Fault{Cause: func(t *testing.T) {
				host, port, _ := net.SplitHostPort(pair.Replica)
				command(pair.Replica, "replicaof", "no", "one")(t)
				command(pair.Primary, "replicaof", host, port)(t)
				cable.Redirect(pair.Replica)
			}})
		},
		"lost group": func(t *testing.T) {
			server := servers.Redis(t)
			recovers(t, server, pubsubtest.Fault{Cause: command(server, "xgroup", "destroy", "orders", "orders")})
		},
		"lost stream": func(t *testing.T) {
			server := servers.Redis(t)
			recovers(t, server, pubsubtest.Fault{Cause: command(server, "flushall")})
		},
		"refusal": func(t *testing.T) {
			server := servers.Redis(t)
			recovers(t, server, pubsubtest.Fault{
				Cause: command(server, "acl", "setuser", "default", "-xreadgroup"), Reason: "NOPERM",
				Repair: command(server, "acl", "setuser", "default", "+xreadgroup"),
			})
		},
	})
}
