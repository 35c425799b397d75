package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// encryptedStore returns a directory with a state store that encrypts histories, and with the secret store for its keys.
// Each key is one byte in hexadecimal, which is repeated. old may be "".
func (b *bench) encryptedStore(driver, setting, address, primary, old string) (dir string, err error) {
	keys := filepath.Join(b.home, "keys.json")
	if err := os.WriteFile(keys, fmt.Appendf(nil, `{"key":%q,"old":%q}`, strings.Repeat(primary, 32), strings.Repeat(old, 32)), 0o600); err != nil {
		return "", err
	}
	if dir, err = b.component("keys", "secretstores.local.file", map[string]string{"secretsFile": keys}); err != nil {
		return "", err
	}
	return dir, os.WriteFile(filepath.Join(dir, "store.yaml"), fmt.Appendf(nil, `apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: statestore}
auth: {secretStore: keys}
spec:
  type: %s
  version: v1
  metadata:
  - {name: %s, value: %q}
  - {name: actorStateStore, value: "true"}
  - {name: encryptActorState, value: "true"}
  - {name: primaryEncryptionKey, secretKeyRef: {name: key}}
  - {name: oldEncryptionKeys, secretKeyRef: {name: old}}
`, driver, setting, address), 0o600)
}
