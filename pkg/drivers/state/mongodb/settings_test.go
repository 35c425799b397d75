package mongodb

import (
	"testing"
	"time"

	kitmetadata "github.com/dapr/kit/metadata"
	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/x/mongo/driver/connstring"
)

func settingsOf(t *testing.T, properties map[string]string) *settings {
	t.Helper()
	var c settings
	require.NoError(t, kitmetadata.DecodeMetadata(properties, &c))
	return &c
}

// Settings of state.mongodb: host, username, password, params, databaseName.
func TestSettingsReachTheClient(t *testing.T) {
	for written, want := range map[string]string{"p@ss w/o:rd?+": "p@ss w/o:rd?+", "100%": "100%", "p%40ss": "p@ss"} {
		client, _, err := settingsOf(t, map[string]string{
			"host": "a:1, b:2", "username": "ann@shop", "password": written, "params": "?replicaSet=set&maxPoolSize=7", "databaseName": "shop",
		}).client(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"a:1", "b:2"}, client.Hosts)
		require.Equal(t, []string{"ann@shop", want, "shop"}, []string{client.Auth.Username, client.Auth.Password, client.Auth.AuthSource})
		require.Equal(t, "set", *client.ReplicaSet)
	}
}

// Settings of state.mongodb: server, connectionString.
func TestOtherFormsOfTheAddress(t *testing.T) {
	uri, err := settingsOf(t, map[string]string{"server": "cluster.example.com", "params": "tls=true"}).uri()
	require.NoError(t, err)
	require.Equal(t, "mongodb+srv://cluster.example.com/?tls=true", uri)

	client, _, err := settingsOf(t, map[string]string{"connectionString": "mongodb://a:1/?appName=shop", "host": "b:2"}).client(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"a:1"}, client.Hosts)

	_, _, err = settingsOf(t, map[string]string{"connectionString": "mongodb://ann:se%cret@a:1"}).client(t.Context())
	require.EqualError(t, err, "the connection string has a % that begins no escape: write it as %25")
}

// Settings of state.mongodb: writeconcern, readconcern.
func TestConcerns(t *testing.T) {
	for written, want := range map[string]any{"": "majority", "1": 1, "2": 2, "majority": "majority"} {
		concerns, err := settingsOf(t, map[string]string{"writeconcern": written, "readconcern": "majority"}).concerns(new(connstring.ConnString))
		require.NoError(t, err)
		require.Equal(t, want, concerns.WriteConcern.W)
		require.Equal(t, "majority", concerns.ReadConcern.Level)
	}
}

func TestTheConnectionStringOverridesDefaultsOfTheClient(t *testing.T) {
	client, _, err := settingsOf(t, map[string]string{
		"connectionString": "mongodb://a:1/?appName=shop&maxIdleTimeMS=0&heartbeatFrequencyMS=30000&readPreference=nearest",
	}).client(t.Context())
	require.NoError(t, err)
	require.Equal(t, "shop", *client.AppName)
	require.Zero(t, *client.MaxConnIdleTime)
	require.Equal(t, 30*time.Second, *client.HeartbeatInterval)
	require.Equal(t, "nearest", client.ReadPreference.Mode().String())
}
