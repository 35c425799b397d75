package store

import (
	"bytes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/crypto/chacha20poly1305"
)

// This file encrypts the value of one row of a state store. An envelope of version 1 is
//
//	magic, the byte 1, the key's ID, a nonce, the ciphertext with its tag
//
// The cipher is XChaCha20-Poly1305, with the row's name as associated data. AES-GCM allows only 2³² random nonces
// for a key, which busy workflows use up within days.

// magic begins each envelope. No text, JSON or protobuf message begins so.
const magic = "\x00\xffsealed"

// The versions. The first holds a clear value that would otherwise be mistaken for an envelope.
const escaped, encrypted = 0, 1

const (
	idSize     = 8
	headerSize = len(magic) + 1 + idSize
	nonceSize  = chacha20poly1305.NonceSizeX
)

var (
	errDamaged = errors.New("it fails authentication, because it was changed or copied from another key: restore it from a backup")
	errNewer   = errors.New("a newer sidecar has encrypted it: upgrade this one")
)

// KeyID identifies a key, whatever the name of its secret. It reveals nothing of the key.
type KeyID [idSize]byte

func (id KeyID) String() string { return hex.EncodeToString(id[:]) }

// EnvelopeKey seals and opens envelopes. It is safe for concurrent use.
type EnvelopeKey struct {
	ID   KeyID
	aead cipher.AEAD
}

// NewEnvelopeKey derives a EnvelopeKey from a secret, which may also be in use with another cipher.
func NewEnvelopeKey(secret []byte) (EnvelopeKey, error) {
	derived, err := hkdf.Key(sha256.New, secret, nil, "dapr envelope v1", idSize+chacha20poly1305.KeySize)
	if err != nil {
		return EnvelopeKey{}, err
	}
	aead, err := chacha20poly1305.NewX(derived[idSize:])
	return EnvelopeKey{ID: KeyID(derived[:idSize]), aead: aead}, err
}

// Seal returns the envelope of a value for the row with a name.
func (k EnvelopeKey) Seal(name string, value []byte) []byte {
	sealed := make([]byte, headerSize+nonceSize, headerSize+nonceSize+len(value)+k.aead.Overhead())
	copy(sealed, magic)
	sealed[len(magic)] = encrypted
	copy(sealed[len(magic)+1:], k.ID[:])
	nonce := sealed[headerSize:]
	_, _ = rand.Read(nonce) // It never fails: see crypto/rand.
	return k.aead.Seal(sealed, nonce, value, []byte(name))
}

// IsEnvelope reports whether a stored value claims to be an envelope.
func IsEnvelope(stored []byte) bool { return bytes.HasPrefix(stored, []byte(magic)) }

// EscapeEnvelope returns the envelope that holds a value in clear text. Only a value for which IsEnvelope holds needs one.
func EscapeEnvelope(value []byte) []byte { return slices.Concat([]byte(magic), []byte{escaped}, value) }

// EnvelopeKeyOf returns the ID of the key that a stored value needs. ok is false if it names none.
func EnvelopeKeyOf(stored []byte) (id KeyID, ok bool) {
	if !IsEnvelope(stored) || len(stored) < headerSize || stored[len(magic)] != encrypted {
		return id, false
	}
	return KeyID(stored[len(magic)+1 : headerSize]), true
}

// OpenEnvelope returns the value of the row with a name. A stored value that is no envelope is returned as it is.
func OpenEnvelope(keys []EnvelopeKey, name string, stored []byte) ([]byte, error) {
	if !IsEnvelope(stored) || len(stored) == len(magic) {
		return stored, nil
	}
	switch version := stored[len(magic)]; {
	case version == escaped:
		return stored[len(magic)+1:], nil
	case version > encrypted:
		return nil, errNewer
	case len(stored) < headerSize+nonceSize:
		return nil, errDamaged
	}
	id, _ := EnvelopeKeyOf(stored)
	i := slices.IndexFunc(keys, func(k EnvelopeKey) bool { return k.ID == id })
	if i < 0 {
		return nil, fmt.Errorf("the encryption key with the ID %s is missing: add it to the component's oldEncryptionKeys", id)
	}
	nonce, ciphertext := stored[headerSize:headerSize+nonceSize], stored[headerSize+nonceSize:]
	value, err := keys[i].aead.Open(nil, nonce, ciphertext, []byte(name))
	if err != nil {
		return nil, errDamaged
	}
	return value, nil
}
