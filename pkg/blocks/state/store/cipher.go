package store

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

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// The metadata names of a component's encryption keys.
const (
	PrimaryKey   = "primaryEncryptionKey"
	SecondaryKey = "secondaryEncryptionKey"
	OldKeys      = "oldEncryptionKeys"
)

var keySettings = []string{PrimaryKey, SecondaryKey, OldKeys}

// MaxOldKeys limits the keys in OldKeys.
const MaxOldKeys = 64

var (
	errNotEncrypted = errors.New("the stored value is not encrypted: it was written before the component had a primaryEncryptionKey; \"dapr state reencrypt\" encrypts such values")
	errWrongKey     = errors.New("the stored value was encrypted with a key that is neither the primary nor the secondary one, or it is damaged")
)

// Cipher encrypts values with AES-GCM. An encrypted value is
//
//	base64(nonce, ciphertext) + "||" + the name of the key
//
// Dapr uses the same format, so that both can read the values of the other.
type Cipher struct {
	keys []EncryptionKey // the first one encrypts, all decrypt
}

// EncryptionKey is one key of a Cipher.
type EncryptionKey struct {
	name string // the name of the secret: Dapr finds the key by it
	// setting says where the component has the key.
	setting   string
	aead      gocipher.AEAD
	forActors EnvelopeKey
}

// newCipher returns the component's cipher, or nil if the component has no
// encryption key. It ignores keys that do not come from a secret store.
func newCipher(spec component.Spec) (*Cipher, error) {
	var c Cipher
	for _, name := range keySettings {
		value, _ := spec.Property(name)
		secret := secretName(spec, name)
		if value == "" || secret == "" {
			continue
		}
		if name != PrimaryKey && len(c.keys) == 0 {
			return nil, fmt.Errorf("metadata %s needs a %s beside it: values are written with the primary key", name, PrimaryKey)
		}
		hexKeys := []string{value}
		if name == OldKeys {
			hexKeys = strings.Fields(strings.ReplaceAll(value, ",", " "))
		}
		if len(hexKeys) > MaxOldKeys {
			return nil, fmt.Errorf(`metadata %s has %d keys, and the limit is %d: remove those that "dapr doctor" finds unused`, name, len(hexKeys), MaxOldKeys)
		}
		for i, hexKey := range hexKeys {
			key := EncryptionKey{name: secret, setting: name}
			if name == OldKeys {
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

func (k *EncryptionKey) parse(hexKey string) error {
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
	k.forActors, err = NewEnvelopeKey(key)
	return err
}

// Encrypt returns the stored form of a value, with the primary key.
func (c *Cipher) Encrypt(value []byte) []byte {
	key := c.keys[0]
	sealed := make([]byte, key.aead.NonceSize(), key.aead.NonceSize()+len(value)+key.aead.Overhead())
	_, _ = rand.Read(sealed) // never fails: see crypto/rand
	sealed = key.aead.Seal(sealed, sealed, value, nil)

	stored := make([]byte, 0, base64.StdEncoding.EncodedLen(len(sealed))+len(Separator)+len(key.name))
	stored = base64.StdEncoding.AppendEncode(stored, sealed)
	stored = append(stored, Separator...)
	return append(stored, key.name...)
}

// Decrypt returns the plaintext and the key that decrypted it.
func (c *Cipher) Decrypt(stored []byte) ([]byte, EncryptionKey, error) {
	encoded, _, found := bytes.Cut(stored, []byte(Separator))
	if !found {
		return nil, EncryptionKey{}, errNotEncrypted
	}
	sealed, err := base64.StdEncoding.AppendDecode(nil, encoded)
	if err != nil {
		return nil, EncryptionKey{}, errNotEncrypted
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
	return nil, EncryptionKey{}, errWrongKey
}

// Describe returns the ID and the setting of each key, the primary one first.
func (c *Cipher) Describe() []stateapi.KeyUsage {
	keys := make([]stateapi.KeyUsage, len(c.keys))
	for i, key := range c.keys {
		keys[i] = stateapi.KeyUsage{ID: key.forActors.ID.String(), Setting: key.setting}
	}
	return keys
}
