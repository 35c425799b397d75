package stores

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/bson"
	"go.mongodb.org/mongo-driver/mongo"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// These tests check that no default of a driver replaces an option of the connection string.

// mongoDBConcerns reads the concerns of a write, a read and a transaction from the server's log.
func mongoDBConcerns(t *testing.T, address string, admin *mongo.Database) {
	t.Helper()
	logFrom := func(milliseconds int) {
		require.NoError(t, admin.RunCommand(t.Context(), bson.D{{Key: "profile", Value: 0}, {Key: "slowms", Value: milliseconds}}).Err())
	}
	logFrom(-1)
	defer logFrom(100)
	const primary, majority = "map[j:true w:1 wtimeout:5000]", "map[j:true w:majority wtimeout:5000]"
	for i, tt := range []struct {
		options             string
		settings            map[string]string
		write, read, commit string
	}{
		{"", nil, majority, "local", "map[w:majority]"},
		{"w=1", nil, primary, "local", "map[w:majority]"},
		{"w=majority", nil, majority, "local", "map[w:majority]"},
		{"W=1&journal=false&wtimeoutMS=0", nil, "map[j:false w:1]", "local", "map[j:false w:majority]"},
		{"wtimeoutMS=70000&readConcernLevel=majority", nil, "map[j:true w:majority wtimeout:70000]", "majority", "map[w:majority wtimeout:70000]"},
		{"w=majority&readConcernLevel=majority", map[string]string{"writeConcern": "1", "readConcern": "local"}, primary, "local", "map[w:majority]"},
		{"w=0", nil, majority, "local", "map[w:majority]"},
	} {
		name := fmt.Sprint("concerns", i)
		s := spec("state.mongodb", "v1", map[string]string{"connectionString": "mongodb://" + address + "/?appName=" + name + "&" + tt.options})
		s.Metadata["connectionString"] = strings.TrimSuffix(s.Metadata["connectionString"], "&")
		maps.Copy(s.Metadata, tt.settings)
		c := newClient(t, s)
		require.NoError(t, c.transact(deleteOf(name, state.Condition{})))
		require.NoError(t, c.save(jsonValue(name, "1")))
		c.want(name, "1")
		require.Equal(t, tt.write, fmt.Sprint(loggedCommand(t, admin, name, "update")["writeConcern"]), tt.options)
		require.Equal(t, "map[level:"+tt.read+"]", fmt.Sprint(loggedCommand(t, admin, name, "find")["readConcern"]), tt.options)
		require.Equal(t, tt.commit, fmt.Sprint(loggedCommand(t, admin, name, "commitTransaction")["writeConcern"]), tt.options)
	}
	c := newClient(t, spec("state.mongodb", "v1", map[string]string{"host": address, "params": "w=2", "writeConcern": "1"}))
	require.ErrorContains(t, c.transact(upsertOf(jsonValue("w", "1"), state.Condition{})), "Not enough data-bearing nodes")
}

// loggedCommand returns the last command with the name that an app has sent.
func loggedCommand(t *testing.T, admin *mongo.Database, app, name string) map[string]any {
	t.Helper()
	var recent struct{ Log []string }
	require.NoError(t, admin.RunCommand(t.Context(), bson.M{"getLog": "global"}).Decode(&recent))
	for _, line := range slices.Backward(recent.Log) {
		var entry struct {
			Attr struct {
				AppName string
				Command map[string]any
			}
		}
		if json.Unmarshal([]byte(line), &entry) == nil && entry.Attr.AppName == app && entry.Attr.Command[name] != nil {
			return entry.Attr.Command
		}
	}
	t.Fatalf("the server has logged no %s of %s", name, app)
	return nil
}

func (m mySQLServer) parameters(t *testing.T) {
	open(t, m.store("chosen"))
	m.exec(t, `CREATE TABLE chosen.seen (variables TEXT); CREATE TRIGGER chosen.spy BEFORE INSERT ON chosen.state FOR EACH ROW
		INSERT INTO chosen.seen VALUES (CONCAT_WS(' ', @@time_zone, @@autocommit))`)
	for parameters, want := range map[string]string{
		"": "+00:00 ON", "time_zone=%27%2B09:00%27": "+09:00 ON", "TIME_ZONE=%27-03:00%27": "-03:00 ON",
		"time_zone=SYSTEM&AUTOCOMMIT=0": "+00:00 ON", // the store cannot work with these
	} {
		m.exec(t, "DELETE FROM chosen.seen")
		c := newClient(t, with(m.store("chosen"), "connectionString", m.source+"?"+parameters))
		require.NoError(t, c.save(jsonValue("k", "1")))
		require.Equal(t, want, m.value(t, "SELECT variables FROM chosen.seen"), parameters)
	}
	for parameters, want := range map[string]string{"": "2024-01-02T03:04:05Z", "timeout=1m&parseTime=false": "2024-01-02 03:04:05"} {
		b := newSQLBinding(t, spec("bindings.mysql", "v1", map[string]string{"url": m.source + "?" + parameters}))
		b.want("SELECT TIMESTAMP '2024-01-02 03:04:05' AS at", "", `[{"at":"`+want+`"}]`)
	}
}
