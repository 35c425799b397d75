package cassandra

import (
	"testing"

	"github.com/gocql/gocql"
	"github.com/stretchr/testify/require"
)

// Settings of state.cassandra: hosts, port, protoVersion, username, password, consistency, enableHostVerification.
func TestSettingsReachTheClient(t *testing.T) {
	for _, consistency := range []string{"LocalQuorum", "LOCAL_QUORUM"} {
		_, cluster, err := parse(map[string]string{
			"hosts": "a, b,", "port": "10350", "protoVersion": "3", "username": "ann", "password": "p@ss word",
			"consistency": consistency, "enableHostVerification": "true",
		})
		require.NoError(t, err)
		require.Equal(t, []string{"a", "b"}, cluster.Hosts)
		require.Equal(t, []int{10350, 3}, []int{cluster.Port, cluster.ProtoVersion})
		require.Equal(t, gocql.PasswordAuthenticator{Username: "ann", Password: "p@ss word"}, cluster.Authenticator)
		require.Equal(t, gocql.LocalQuorum, cluster.Consistency)
		require.True(t, cluster.SslOpts.EnableHostVerification)
	}
}
