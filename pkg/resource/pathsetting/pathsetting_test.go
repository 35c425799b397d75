package pathsetting_test

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/resource/pathsetting"
)

var sqliteTypes = []string{"state.sqlite", "state.sqlite3", "search.sqlite", "Vector.SQLite", "nameresolution.sqlite"}

func skipOnWindows(t *testing.T) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("the paths are those of Unix")
	}
}

func TestATildeIsTheHomeDirectory(t *testing.T) {
	skipOnWindows(t)
	base := pathsetting.Base{Home: "/home/a b#1", Dir: t.TempDir()}
	for _, tt := range []struct{ typ, name, value, want string }{
		{"binarystore.localstorage", "rootPath", "~/files", "/home/a b#1/files"},
		{"bindings.localstorage", "ROOTPATH", "~", "/home/a b#1"},
		{"secretstores.local.file", "secretsFile", "~/s.json", "/home/a b#1/s.json"},
		{"crypto.localstorage", "path", "~/keys", "/home/a b#1/keys"},
		{"crypto.dapr.jwks", "jwks", "~/keys.json", "/home/a b#1/keys.json"},
		{"bindings.http", "MTLSClientKey", "~/a.key", "/home/a b#1/a.key"},
		{"bindings.sftp", "knownHostsFile", "~/.ssh/known_hosts", "/home/a b#1/.ssh/known_hosts"},
		{"middleware.http.wasm", "url", "file://~/a.wasm", "file:///home/a b#1/a.wasm"},
		{"search.sqlite", "connectionString", " ~/100%.db\n", "/home/a b#1/100%.db"},
		{"vector.sqlite", "connectionString", "file://~/a%20b.db", "file:/home/a b%231/a b.db"},
		{"state.sqlite", "url", "~/a.db?mode=ro", "file:/home/a b%231/a.db?mode=ro"},
		{"nameresolution.sqlite", "connectionString", "file:~/a.db", "file:/home/a b%231/a.db"},
		{"state.postgresql", "connectionString", "password=~/x sslkey=~/k sslcert=c", "password=~/x sslkey='/home/a b#1/k' sslcert=c"},
		{"vector.postgresql", "connectionString", "postgres://h/d?sslrootcert=~/ca&a=b", "postgres://h/d?sslrootcert=%2Fhome%2Fa%20b%231%2Fca&a=b"},

		{"binarystore.localstorage", "rootPath", "./~/files", ""},
		{"binarystore.localstorage", "rootPath", "~ann/files", ""},
		{"binarystore.localstorage", "prefix", "~/files", ""},
		{"bindings.sftp", "rootPath", "~/files", ""}, // on the server
		{"state.redis", "redisPassword", "~/x", ""},
		{"state.pluggable.sqlite", "connectionString", "~/a.db", ""},
	} {
		if tt.want == "" {
			tt.want = tt.value
		}
		resolved, warning, err := base.Resolve(tt.typ, tt.name, tt.value)
		assert.NoError(t, err, tt)
		assert.Empty(t, warning, tt)
		assert.Equal(t, tt.want, resolved, tt)
	}
	_, _, err := pathsetting.Base{Dir: base.Dir}.Resolve("search.sqlite", "connectionString", "~/a.db")
	require.ErrorIs(t, err, pathsetting.ErrNoHome)
	require.ErrorContains(t, err, "set HOME")
}

func TestSQLiteRejectsTheAddressOfAServer(t *testing.T) {
	base := pathsetting.Base{Dir: t.TempDir()}
	for _, typ := range sqliteTypes {
		for _, address := range []string{
			"postgres://ann:hunter2@db:5432/docs", " PostgreSQL://ann:hunter2@db/docs?sslmode=disable\n", "mongodb+srv://ann:hunter2@db", "sqlite:///a.db",
			"jdbc:mysql://db/docs?password=hunter2", "ann:hunter2@tcp(db:3306)/docs", "localhost:6379", "host=db user=ann password=hunter2",
			"password = hunter2 host=db", "Server=db;Password=hunter2", "Data Source=a.db",
		} {
			_, _, err := base.Resolve(typ, "connectionString", address)
			if assert.ErrorContains(t, err, typ+" needs the path of a file", address) {
				assert.NotContains(t, err.Error(), "hunter2")
			}
		}
		for _, path := range []string{
			"a.db", ":memory:", "file::memory:?cache=shared", "file:///data/a.db", "FILE://localhost/a.db", "file:2024", `C:\data\a.db`, "C://data/a.db",
			"./host=db", "year=2024/a.db", "hosts.db", "/data/http://a/b.db", "a.db?user=x",
		} {
			resolved, _, err := base.Resolve(typ, "connectionString", path)
			assert.NoError(t, err, path)
			assert.Equal(t, path, resolved)
		}
	}
}

func TestTheDataOfEarlierReleasesStaysInUse(t *testing.T) {
	skipOnWindows(t)
	base := pathsetting.Base{Home: t.TempDir(), Dir: t.TempDir()}
	for _, file := range []string{"~/a.db", "~/files/v1/x", "postgres:/ann:hunter2@db/docs", "host=db password=hunter2"} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(base.Dir, file)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(base.Dir, file), nil, 0o600))
	}
	stays := func(typ, name, value, place string) {
		t.Helper()
		resolved, warning, err := base.Resolve(typ, name, value)
		require.NoError(t, err)
		assert.Equal(t, value, resolved)
		assert.Contains(t, warning, place)
		assert.NotContains(t, warning, "hunter2")
	}
	stays("binarystore.localstorage", "rootPath", "~/files", base.Dir+"/~ ")
	for _, typ := range sqliteTypes {
		stays(typ, "connectionString", "~/a.db", base.Dir+"/~ ")
		stays(typ, "connectionString", "file:~/a.db", base.Dir+"/~ ")
		stays(typ, "connectionString", "postgres://ann:hunter2@db/docs", base.Dir)
		stays(typ, "connectionString", "host=db password=hunter2", base.Dir)
	}
	resolved, warning, err := base.Resolve("search.sqlite", "connectionString", "~/new.db")
	require.NoError(t, err)
	require.Empty(t, warning)
	require.Equal(t, base.Home+"/new.db", resolved)
}

func TestEverySettingThatIsNamedAsAPathIsKnown(t *testing.T) {
	namedAsPath := regexp.MustCompile(`(?i)(path|file|dir|directory|folder)$`)
	others := strings.Fields(`bindings.sftp/rootPath state.etcd/keyPrefixPath secretstores.hashicorp.vault/enginePath
		secretstores.hashicorp.vault/vaultKubernetesMountPath`)
	for _, c := range catalog.All() {
		for _, name := range c.Settings {
			if namedAsPath.MatchString(name) && !slices.Contains(others, c.Type+"/"+name) {
				assert.NotEmpty(t, pathsetting.In(c.Type, name, "a"), "add %s of %s to the table, unless it is no path on the sidecar's machine", name, c.Type)
			}
		}
	}
}
