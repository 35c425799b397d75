package stores

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.mongodb.org/mongo-driver/bson"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// access has a write of an open component, and a read that fails unless it finds what was written.
type access struct {
	name        string
	write, read func() error
}

// accessOf opens a component, and writes once. The bindings for SQL need the table visits.
func accessOf(t *testing.T, s component.Spec) access {
	t.Helper()
	a := access{name: s.Type + " " + s.Version}
	switch kind, _, _ := strings.Cut(s.Type, "."); kind {
	case "state":
		c := newClient(t, s)
		a.write = func() error { return c.save(jsonValue("kept", "7")) }
		a.read = func() error {
			item, err := c.Get(t.Context(), s.Name, state.GetRequest{Key: "kept"})
			return wantText(string(item.Data), err, "7")
		}
	case "search":
		post := throughSidecar(t, s, "/indexes/kept", "")
		a.write = func() error {
			return errorOf(post("/documents", `{"documents": [{"id": "seven", "content": "e30="}]}`))
		}
		a.read = func() error {
			body, err := post("/documents/get", `{"ids": ["seven"]}`)
			return wantText(body, err, "seven")
		}
	case "vector":
		post := throughSidecar(t, s, "/collections/kept", `{"dimensions": 1}`)
		a.write = func() error { return errorOf(post("/vectors", `{"records": [{"id": "seven", "values": [1]}]}`)) }
		a.read = func() error {
			body, err := post("/query", `{"query": {"vector": {"values": [1]}, "topK": 1}}`)
			return wantText(body, err, "seven")
		}
	default:
		b := newSQLBinding(t, s)
		a.write = func() error { return errorOf(b.call("exec", "INSERT INTO visits VALUES (7)", "")) }
		a.read = func() error {
			response, err := b.call("query", "SELECT max(n) FROM visits", "")
			if err != nil {
				return err
			}
			return wantText(string(response.Data), nil, "7")
		}
	}
	require.NoError(t, a.write(), a.name)
	return a
}

func errorOf[T any](_ T, err error) error { return err }

func wantText(got string, err error, want string) error {
	if err == nil && !strings.Contains(got, want) {
		return fmt.Errorf("the result %q lacks %q", got, want)
	}
	return err
}

// keepsReading checks that no read fails after a refused write, or while other callers keep trying to write.
func (a access) keepsReading(t *testing.T, refusal string) {
	t.Helper()
	var err error
	eventually.True(t, func() bool {
		err = a.write()
		return err != nil
	}, "%s is refused", a.name)
	require.ErrorContains(t, err, refusal, a.name)
	require.NoError(t, a.read(), a.name)

	const writers, least = 4, 40
	var refused atomic.Int32
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for range writers {
		running.Go(func() {
			for ctx.Err() == nil {
				_ = a.write()
				refused.Add(1)
			}
		})
	}
	for reads := 0; reads < least || refused.Load() < least; reads++ {
		require.NoError(t, a.read(), a.name)
	}
}

// meetRefusal opens the components, and then makes their server refuse writes with an error that contains the text.
func meetRefusal(t *testing.T, all []component.Spec, refusal string, refuse func()) {
	t.Helper()
	var open []access
	for _, s := range all {
		open = append(open, accessOf(t, s))
	}
	refuse()
	for _, a := range open {
		t.Run(a.name, func(t *testing.T) { a.keepsReading(t, refusal) })
	}
}

// A server refuses writes during a failover, or while its disk is full.
func TestRefusedWritesStopNoReads(t *testing.T) {
	tier.Second(t, "starts a server of each database")
	t.Parallel()
	t.Run("PostgreSQL", func(t *testing.T) {
		url, exec := failoverPostgres(t)
		meetRefusal(t, postgresWriters(url), "25006", func() { demotePostgres(t, url, exec) })
	})
	t.Run("MySQL", func(t *testing.T) {
		source, root := failoverMySQL(t)
		all := mysqlWriters(source)
		meetRefusal(t, []component.Spec{all["connectionString"], all["url"]}, "1290", func() {
			_, err := root.ExecContext(t.Context(), "SET GLOBAL read_only = 1")
			require.NoError(t, err)
		})
	})
	for refusal, commands := range map[string][]string{
		"READONLY":   {"REPLICAOF 127.0.0.1 " + servers.FreePort(t)},
		"OOM":        {"CONFIG SET maxmemory 1"},
		"NOREPLICAS": {"CONFIG SET min-replicas-to-write 1"},
		"MISCONF":    {`CONFIG SET save "3600 1"`, "BGSAVE"},
	} {
		t.Run("Redis with "+refusal, func(t *testing.T) {
			address := servers.Redis(t)
			s := spec("state.redis", "v1", map[string]string{"redisHost": address, "redisMaxRetries": "-1"}) // retries would hide failures
			meetRefusal(t, []component.Spec{s, with(s, "maxConnAge", "1h")}, refusal, func() {               // the second uses the pool
				if refusal == "MISCONF" { // the snapshot fails without its directory
					settings, err := redisClient(t, address).ConfigGet(t.Context(), "dir").Result()
					require.NoError(t, err)
					require.NoError(t, os.Remove(settings["dir"]))
					t.Cleanup(func() { ask(t, address, `CONFIG SET save ""`) }) // or it does not stop
				}
				for _, command := range commands {
					require.Regexp(t, `^\+`, ask(t, address, command))
				}
			})
		})
	}
	t.Run("MongoDB", func(t *testing.T) {
		address, admin := replicaSet(t)
		meetRefusal(t, []component.Spec{spec("state.mongodb", "v1", map[string]string{"host": address})}, "UserWritesBlocked", func() {
			const userWritesBlocked = 371
			require.NoError(t, admin.RunCommand(t.Context(), bson.D{
				{Key: "configureFailPoint", Value: "failCommand"}, {Key: "mode", Value: "alwaysOn"},
				{Key: "data", Value: bson.M{"failCommands": bson.A{"update"}, "errorCode": userWritesBlocked}},
			}).Err())
		})
	})
	t.Run("etcd", func(t *testing.T) {
		address := servers.Etcd(t)
		meetRefusal(t, []component.Spec{spec("state.etcd", "v2", map[string]string{"endpoints": address})}, "space exceeded", func() {
			admin, err := clientv3.New(clientv3.Config{Endpoints: []string{address}})
			require.NoError(t, err)
			defer admin.Close()
			_, err = etcdserverpb.NewMaintenanceClient(admin.ActiveConnection()).Alarm(t.Context(), &etcdserverpb.AlarmRequest{
				Action: etcdserverpb.AlarmRequest_ACTIVATE, Alarm: etcdserverpb.AlarmType_NOSPACE,
			})
			require.NoError(t, err)
		})
	})
}
