package sidecar

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

const storeWithKey = `
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: vault}
spec: {type: secretstores.local.file, metadata: [{name: secretsFile, value: %q}]}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: store}
spec: {type: state.sqlite, metadata: [{name: connectionString, value: %q}, %s]}
auth: {secretStore: vault}
`

// Earlier releases have ignored these settings, and stored values as a store without a key does.
func TestClearTextOpensAfterTheKeyIsCorrected(t *testing.T) {
	for mistake, refusal := range map[string]string{
		"{name: primary_encryption_key, secretKeyRef: {name: key}}": "did you mean primaryEncryptionKey",
		"{name: primaryEncryptionKey, secretKeyRef: {name: unset}}": "values would be stored in clear text",
	} {
		t.Run(refusal, func(t *testing.T) {
			home := t.TempDir()
			secrets := filepath.Join(home, "secrets.json")
			require.NoError(t, os.WriteFile(secrets, fmt.Appendf(nil, `{"unset": "", "key": %q}`, strings.Repeat("5e", 32)), 0o600))
			start := func(setting, logged string) *running {
				resources := fmt.Sprintf(storeWithKey, secrets, filepath.Join(home, "state.db"), setting)
				r := startSidecar(t, home, map[string]string{"all.yaml": resources}, "--app-id", "a")
				r.waitLog(logged)
				return r
			}
			const save = `[{"key": "card", "value": %q}]`

			r := start("", "dapr initialized")
			code, body := r.call("POST", "/v1.0/state/store", fmt.Sprintf(save, "private"))
			require.Equal(t, http.StatusNoContent, code, body)
			require.NoError(t, r.stop())

			r = start(mistake, refusal)
			code, body = r.call("POST", "/v1.0/state/store", fmt.Sprintf(save, "refused"))
			require.Equal(t, http.StatusInternalServerError, code, body)
			require.NoError(t, r.stop())

			r = start("{name: primaryEncryptionKey, secretKeyRef: {name: key}}", "dapr initialized")
			_, body = r.call("GET", stateapi.KeyUsagePath, "")
			id := regexp.MustCompile(`"id":"(\w+)"`).FindStringSubmatch(body)
			require.NotNil(t, id, body)
			_, body = r.call("POST", stateapi.ReencryptPath, fmt.Sprintf(`{"store": "store", "keyId": %q, "actors": %q}`, id[1], stateapi.ActorsUnset))
			require.Contains(t, body, `"rewritten":1`)
			_, body = r.call("GET", "/v1.0/state/store/card", "")
			require.JSONEq(t, `"private"`, body)
			require.NoError(t, r.stop())
		})
	}
}
