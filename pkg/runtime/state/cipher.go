package state

import (
	"bytes"
	"crypto/aes"
	gocipher "crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/envelope"
)

// The metadata names of a component's encryption keys.
const (
	primaryKey   = "primaryEncryptionKey"
	secondaryKey = "secondaryEncryptionKey"
	oldKeys      = "oldEncryptionKeys"
)

var keySettings = []string{primaryKey, secondaryKey, oldKeys}

// maxOldKeys limits the keys in oldKeys.
const maxOldKeys = 64

var (
	errNotEncrypted = errors.New("the stored value is not encrypted: it was written before the component had a primaryEncryptionKey; \"dapr state reencrypt\" encrypts such values")
	errWrongKey     = errors.New("the stored value was encrypted with a key that is neither the primary nor the secondary one, or it is damaged")
)

// cipher encrypts values with AES-GCM. An encrypted value is
//
//	base64(nonce, ciphertext) + "||" + the name of the key
//
// Dapr uses the same format, so that both can read the values of the other.
type cipher struct {
	keys []encryptionKey // the first one encrypts, all decrypt
}

type encryptionKey struct {
	name string // the name of the secret: Dapr finds the key by it
	// setting says where the component has the key.
	setting   string
	aead      gocipher.AEAD
	forActors envelope.Key
}

// newCipher returns the component's cipher, or nil if the component has no
// encryption key. It ignores keys that do not come from a secret store.
func newCipher(spec component.Spec) (*cipher, error) {
	var c cipher
	for _, name := range keySettings {
		value, _ := spec.Property(name)
		secret := secretName(spec, name)
		if value == "" || secret == "" {
			continue
		}
		if name != primaryKey && len(c.keys) == 0 {
			return nil, fmt.Errorf("metadata %s needs a %s beside it: values are written with the primary key", name, primaryKey)
		}
		hexKeys := []string{value}
		if name == oldKeys {
			hexKeys = strings.Fields(strings.ReplaceAll(value, ",", " "))
		}
		if len(hexKeys) > maxOldKeys {
			return nil, fmt.Errorf(`metadata %s has %d keys, and the limit is %d: remove those that "dapr doctor" finds unused`, name, len(hexKeys), maxOldKeys)
		}
		for i, hexKey := range hexKeys {
			key := encryptionKey{name: secret, setting: name}
			if name == oldKeys {
				key.setting = fmt.Sprintf("key %d of %s", i+1, name)
			}
			if err := key.parse(hexKey); err != nil {
				return nil, fmt.Errorf("metadata %s %w", key.setting, err)
			}
			c.keys = append(c.keys, key)
		}
	}
	if len(c.keys) == 0 {
		return nil, nil
	}
	return &c, nil
}

// secretName returns the name of the secret that the metadata item refers to. It returns
// "" if the item does not refer to a secret.
func secretName(spec component.Spec, item string) string {
	for name, secret := range spec.SecretKeys {
		if strings.EqualFold(name, item) {
			return secret
		}
	}
	return ""
}

func (k *encryptionKey) parse(hexKey string) error {
	key, err := hex.DecodeString(strings.TrimSpace(hexKey))
	if err != nil { // err can contain a part of the key
		return errors.New("is not hexadecimal: make one with `openssl rand -hex 32`")
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return fmt.Errorf("has %d bytes, not 16, 24 or 32: make one with `openssl rand -hex 32`", len(key))
	}
	if k.aead, err = gocipher.NewGCM(block); err != nil {
		return err
	}
	k.forActors, err = envelope.NewKey(key)
	return err
}

func (c *cipher) encrypt(value []byte) []byte {
	key := c.keys[0]
	sealed := make([]byte, key.aead.NonceSize(), key.aead.NonceSize()+len(value)+key.aead.Overhead())
	_, _ = rand.Read(sealed) // never fails: see crypto/rand
	sealed = key.aead.Seal(sealed, sealed, value, nil)

	stored := make([]byte, 0, base64.StdEncoding.EncodedLen(len(sealed))+len(separator)+len(key.name))
	stored = base64.StdEncoding.AppendEncode(stored, sealed)
	stored = append(stored, separator...)
	return append(stored, key.name...)
}

// decrypt returns the plaintext and the key that decrypted it.
func (c *cipher) decrypt(stored []byte) ([]byte, encryptionKey, error) {
	encoded, _, found := bytes.Cut(stored, []byte(separator))
	if !found {
		return nil, encryptionKey{}, errNotEncrypted
	}
	sealed, err := base64.StdEncoding.AppendDecode(nil, encoded)
	if err != nil {
		return nil, encryptionKey{}, errNotEncrypted
	}
	// Try all keys and ignore the key's name. The secret can have another name now, and
	// older versions of this program wrote a hash of the key instead of the name.
	for _, key := range c.keys {
		n := key.aead.NonceSize()
		if len(sealed) < n {
			break
		}
		if value, err := key.aead.Open(nil, sealed[:n], sealed[n:], nil); err == nil {
			return value, key, nil
		}
	}
	return nil, encryptionKey{}, errWrongKey
}
