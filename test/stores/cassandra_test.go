package stores

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// Settings of state.cassandra: table, keyspace, replicationFactor.
func TestCassandra(t *testing.T) {
	t.Parallel()
	address := servers.Cassandra(t)
	host, port, err := net.SplitHostPort(address)
	require.NoError(t, err)
	s := spec("state.cassandra", "v1", map[string]string{"hosts": host, "port": port})
	behind := func(cables ...*servers.Cable) component.Spec {
		var hosts []string
		for _, cable := range cables {
			hosts = append(hosts, cable.Address)
		}
		_, port, _ := net.SplitHostPort(hosts[0])
		return with(with(s, "hosts", strings.Join(hosts, ",")), "port", port)
	}
	silent := servers.NewCable(t, address)
	defer goSilentOn(t, silent, behind(silent))()
	statetest.Run(t, s, statetest.ETags, statetest.Transactions)
	wantCapacity(t, s, lasting("3000000"), lasting("630720001"))
	statetest.RunDurable(t, s)

	// The library's driver cannot take Dapr's part here: it gives up after 600 ms.
	t.Run("shares a table with Dapr", func(t *testing.T) {
		cluster := gocql.NewCluster(address)
		cluster.ProtoVersion, cluster.Timeout, cluster.ConnectTimeout = 4, time.Minute, time.Minute
		session, err := cluster.CreateSession()
		require.NoError(t, err)
		defer session.Close()
		require.NoError(t, session.Query(`CREATE TABLE dapr.old (key text, value blob, PRIMARY KEY (key))`).Exec())
		require.NoError(t, session.Query(`INSERT INTO dapr.old (key, value) VALUES ('app||theirs', textAsBlob('{"n":1}'))`).Exec())
		c := newClient(t, with(s, "table", "old"))
		c.want("theirs", `{"n":1}`)
		require.NoError(t, c.save(jsonValue("ours", `"<é>"`)))
		var value []byte
		require.NoError(t, session.Query(`SELECT value FROM dapr.old WHERE key = 'app||ours'`).Scan(&value))
		require.Equal(t, `"<é>"`, string(value))

		open(t, with(with(s, "keyspace", "copies"), "replicationFactor", "3"))
		var replication map[string]string
		require.NoError(t, session.Query(`SELECT replication FROM system_schema.keyspaces WHERE keyspace_name = 'copies'`).Scan(&replication))
		require.Equal(t, "3", replication["replication_factor"])

		require.NoError(t, session.Query(`ALTER TABLE dapr.old WITH default_time_to_live = 1000`).Exec())
		endless := jsonValue("endless", `1`)
		endless.Metadata = map[string]string{"ttlInSeconds": "0"}
		require.NoError(t, c.save(endless, jsonValue("usual", `1`)))
		require.Empty(t, c.get("endless").Metadata)
		require.NotEmpty(t, c.get("usual").Metadata)
	})
	t.Run("a request's consistency replaces the component's", func(t *testing.T) {
		c := newClient(t, with(s, "consistency", "Two")) // there is only one server
		for consistency, want := range map[string]require.ErrorAssertionFunc{"": require.Error, "strong": require.NoError, "eventual": require.NoError} {
			r := jsonValue("level", `1`)
			r.Consistency = consistency
			want(t, c.save(r), consistency)
			_, err := c.Get(t.Context(), "statestore", state.GetRequest{Key: "level", Consistency: consistency})
			want(t, err, consistency)
		}
	})
	t.Run("a list passes more tombstones than one query may read", func(t *testing.T) {
		c := newClient(t, with(s, "table", "sessions"))
		sessions := make([]state.SaveRequest, 3100)
		for i := range sessions {
			sessions[i] = state.SaveRequest{Key: fmt.Sprint(i), Value: []byte("1"), Condition: state.Condition{Metadata: map[string]string{"ttlInSeconds": "1"}}}
		}
		require.NoError(t, c.save(sessions...))
		require.NoError(t, c.save(sessions[0], jsonValue("a", `1`), jsonValue("b", `1`)))
		eventually.True(t, func() bool { return len(c.get("0").Data) == 0 }, "the last value expires")
		require.ElementsMatch(t, []string{"a", "b"}, c.keys(""))
	})
	t.Run("a list has the component's quorum", func(t *testing.T) {
		for consistency, want := range map[string]string{"One": "level ALL", "Quorum": "level QUORUM", "LocalQuorum": "level LOCAL_QUORUM"} {
			c := newClient(t, with(with(with(s, "keyspace", "copies"), "replicationFactor", "3"), "consistency", consistency)) // two replicas are missing
			_, err := c.Keys(t.Context(), "statestore", state.KeysRequest{Limit: 1})
			require.ErrorContains(t, err, want)
			_, err = c.Get(t.Context(), "statestore", state.GetRequest{Key: "k", Consistency: "strong", Metadata: asCommand})
			require.ErrorContains(t, err, want)
		}
	})
	t.Run("all hosts have new addresses", func(t *testing.T) {
		old, next := servers.NewCable(t, address), servers.NewCable(t, address)
		next.Pull()
		c := newClient(t, behind(old, next))
		require.NoError(t, c.save(jsonValue("moved", `1`)))
		old.Pull()
		next.Plug()
		eventually.NoError(t, eventually.Limit, func() error { return c.save(jsonValue("moved", `2`)) })
	})
	t.Run("the node hangs", func(t *testing.T) {
		n := newName(t, address)
		_, port, _ := net.SplitHostPort(n.address)
		meetHang(t, n, with(with(s, "hosts", n.address), "port", port))
	})
	t.Run("wrong settings", func(t *testing.T) {
		b := open(t, s)
		for want, wrong := range map[string]component.Spec{
			"hosts is missing":           spec(s.Type, s.Version, nil),
			`consistency is "Most": use`: with(s, "consistency", "Most"),
			"create the table dapr.a-b":  with(s, "table", "a-b"),
		} {
			wrong.Name = "wrong"
			require.ErrorContains(t, b.Components().Open(t.Context(), wrong), want)
		}
	})
}
