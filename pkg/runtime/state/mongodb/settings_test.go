package mongodb

import (
	"testing"

	kitmetadata "github.com/dapr/kit/metadata"
	"github.com/stretchr/testify/require"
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
		client, err := settingsOf(t, map[string]string{
			"host": "a:1, b:2", "username": "ann@shop", "password": written, "params": "?replicaSet=set&maxPoolSize=7", "databaseName": "shop",
		}).client()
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

	client, err := settingsOf(t, map[string]string{"connectionString": "mongodb://a:1/?appName=shop", "host": "b:2"}).client()
	require.NoError(t, err)
	require.Equal(t, []string{"a:1"}, client.Hosts)

	_, err = settingsOf(t, map[string]string{"connectionString": "mongodb://ann:se%cret@a:1"}).client()
	require.EqualError(t, err, "the connection string has a % that begins no escape: write it as %25")
}

// Settings of state.mongodb: writeconcern, readconcern.
func TestConcerns(t *testing.T) {
	for written, want := range map[string]any{"": 1, "2": 2, "majority": "majority"} {
		concerns, err := settingsOf(t, map[string]string{"writeconcern": written, "readconcern": "majority"}).concerns()
		require.NoError(t, err)
		require.Equal(t, want, concerns.WriteConcern.W)
		require.Equal(t, "majority", concerns.ReadConcern.Level)
	}
}
