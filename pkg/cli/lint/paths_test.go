package lint_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/lint"
)

func TestEachAppOpensAPathFromItsOwnDirectory(t *testing.T) {
	got := check(t, map[string]string{
		"dapr.yaml": "version: 1\ncommon: {resourcesPaths: [res]}\napps:\n" +
			"- {appID: top, appDirPath: .}\n- {appID: shop, appDirPath: shop}\n- {appID: other, appDirPath: shop}\n",
		"res/a.yaml":   component("a", "secretstores.local.file", "[{name: secretsFile, value: secrets.json}]", "scopes: [top, shop]\n"),
		"res/b.yaml":   component("b", "secretstores.local.file", "[{name: secretsFile, value: '{appID}.json'}]", "scopes: [top, shop]\n"),
		"secrets.json": "{}", "top.json": "{}", "shop/README": "",
	})
	const where = " does not exist; the path is relative to the directory of the app shop"
	require.Equal(t, "warning: res/a.yaml:6: spec.metadata[0].value: secretsFile: shop/secrets.json"+where+"; did you mean ../secrets.json?\n"+
		"warning: res/b.yaml:6: spec.metadata[0].value: secretsFile: shop/shop.json"+where+"\n", filepath.ToSlash(got))
}

func TestPathsOfDrivers(t *testing.T) {
	const gone = " does not exist"
	for _, tt := range []struct{ typ, name, value, want string }{
		{"secretstores.local.file", "SECRETSFILE", "keys", "keys is a directory, but must be a file"},
		{"secretstores.local.file", "secretsFile", "$HOME/s.json", "expands only ~/, and no variables"},
		{"search.sqlite", "connectionString", "new/a.db", ""},
		{"vector.sqlite", "connectionString", "postgres://a/b", "vector.sqlite needs the path of a file"},
		{"state.sqlite", "connectionString", "host=a", "state.sqlite needs the path of a file"},
		{"secretstores.local.file", "secretsFile", "{podName}.json", ""},
		{"secretstores.hashicorp.vault", "caCert", "ca.pem", "ca.pem" + gone},
		{"secretstores.hashicorp.vault", "caPath", "keys", ""},
		{"secretstores.hashicorp.vault", "vaultTokenMountPath", "token", "token" + gone},
		{"secretstores.azure.keyvault", "azureCertificateFile", "a.pfx", "a.pfx" + gone},
		{"bindings.kubernetes", "kubeconfigPath", "config", "config" + gone},
		{"pubsub.kafka", "caCert", "ca.pem", ""}, // takes only PEM
		{"pubsub.jetstream", "tls_client_key", "a.key", "a.key" + gone},
		{"pubsub.pulsar", "publicKey", "a.pub", "a.pub" + gone},
		{"pubsub.pulsar", "privateKey", "c2VjcmV0", "privateKey: the value names no file that exists"},
		{"bindings.http", "MTLSRootCA", "keys/a.pem", ""},
		{"bindings.http", "MTLSRootCA", "ca.pem", "ca.pem" + gone},
		{"bindings.http", "MTLSClientKey", "-----BEGIN PRIVATE KEY-----\nAA==", ""},
		{"bindings.localstorage", "rootPath", "new", ""},
		{"bindings.sftp", "knownHostsFile", "hosts", "hosts" + gone},
		{"crypto.dapr.localstorage", "path", "keys/a.pem", "is a file, but must be a directory"},
		{"crypto.dapr.jwks", "jwks", "keys.json", "keys.json" + gone},
		{"crypto.dapr.jwks", "jwks", "https://a.example/keys.json", ""},
		{"crypto.dapr.jwks", "jwks", "{\n \"keys\": []\n}", ""},
		{"crypto.dapr.jwks", "jwks", "eyJrZXlzIjogW3sia3R5IjogIm9jdCJ9XX0=", ""},
		{"middleware.http.wasm", "url", "file://a.wasm", "a.wasm" + gone},
		{"middleware.http.wasm", "url", "https://a.example/a.wasm", ""},
		{"state.mysql", "pemPath", "ca.pem", "ca.pem" + gone},
		{"state.postgresql", "sslRootCert", "system", ""},
		{"state.postgresql", "connectionString", "host=a sslrootcert=system sslcert='my cert.pem' sslkey=keys/a.pem", "my cert.pem" + gone},
		{"state.cockroachdb", "connectionString", "postgres://a/b?sslrootcert=my%20ca.pem", "my ca.pem" + gone},
		{"state.sqlite", "connectionString", "file:data/a.db?_pragma=x", "data" + gone},
		{"state.sqlite", "connectionString", "keys/new.db", ""},
		{"state.sqlite", "connectionString", ":memory:", ""},
	} {
		var found []string
		for line := range strings.Lines(check(t, map[string]string{
			"c.yaml": component("c", tt.typ, "[{name: "+tt.name+", value: "+strconv.Quote(tt.value)+"}]", ""), "keys/a.pem": "",
		})) {
			if strings.Contains(line, "spec.metadata[0].value") {
				found = append(found, line)
			}
		}
		if tt.want == "" {
			assert.Empty(t, found, tt)
		} else if assert.Len(t, found, 1, tt) {
			assert.Contains(t, found[0], tt.want)
		}
	}
}

func TestPathsInTheHomeDirectory(t *testing.T) {
	home := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(home, "s.json"), []byte(`{"other": "x"}`), 0o600))
	check(t, map[string]string{
		"a.yaml": component("a", "secretstores.local.file", "[{name: secretsFile, value: ~/s.json}]", ""),
		"b.yaml": component("b", "state.redis", "[{name: redisHost, secretKeyRef: {name: host}}]", "auth: {secretStore: a}\n"),
		"c.yaml": component("c", "crypto.dapr.localstorage", "[{name: path, value: ~/keys}]", ""),
	})
	result, err := lint.Check(nil, []string{"."}, home)
	require.NoError(t, err)
	require.Len(t, result.Mistakes, 2)
	require.Equal(t, `the secret store a has no secret "host"`, result.Mistakes[0].Message)
	require.Equal(t, "path: "+filepath.Join(home, "keys")+" does not exist", result.Mistakes[1].Message)
}

func TestTheNameResolutionNeedsAPathToo(t *testing.T) {
	require.Contains(t, check(t, map[string]string{
		"c.yaml": "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: c}\nspec:\n" +
			"  nameResolution: {component: sqlite, configuration: {connectionString: 'postgres://a/b'}}\n",
	}), "c.yaml:5: spec.nameResolution.configuration.connectionString: connectionString is a URL")
}

func TestASecretsFileThatNothingRefersTo(t *testing.T) {
	require.Contains(t, check(t, map[string]string{
		"c.yaml": component("c", "secretstores.local.file", "[{name: secretsFile, value: s.json}]", ""), "s.json": "a=b",
	}), "s.json is no JSON object")
}
