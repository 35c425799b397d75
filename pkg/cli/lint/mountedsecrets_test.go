package lint_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSecretsInTheFileOfAContainer(t *testing.T) {
	files := map[string]string{
		"a/file.yaml":    component("file", "secretstores.local.file", "[{name: secretsFile, value: /mounted/secrets.json}]", ""),
		"a/s.yaml":       component("s", "state.redis", "[{name: redisHost, value: h}, {name: redisPassword, secretKeyRef: {name: Cache.Password}}]", "auth: {secretStore: file}\n"),
		"a/secrets.json": `{"Cache": {"Password": ""}}`,
	}
	require.Contains(t, check(t, files), `the secret store file has no secret "Cache.Password", if a/secrets.json is the file that it reads as /mounted/secrets.json`)
	files["a/secrets.json"] = `{"Cache.Password": ""}`
	require.NotContains(t, check(t, files), "has no secret")
}
