package sentry

import (
	"encoding/json"
	"errors"
	"slices"

	"github.com/dapr/kit/crypto/pem"
	"github.com/go-jose/go-jose/v4"
)

// useSignature is the value of "use" in JSON web keys for signatures.
const useSignature = "sig"

// keySet is a JSON web key set. It preserves keys of unknown types and unknown fields.
type keySet struct {
	Keys []json.RawMessage `json:"keys"`
}

func parseKeySet(data []byte) (keySet, error) {
	var s keySet
	if err := json.Unmarshal(data, &s); err != nil {
		return s, err
	}
	if s.Keys == nil {
		return s, errors.New(`it has no list "keys"`)
	}
	for _, key := range s.Keys {
		if err := json.Unmarshal(key, new(struct{})); err != nil {
			return s, err
		}
	}
	return s, nil
}

// has compares the keys too, because --jwt-key-id gives a new key the ID of its predecessor.
func (s keySet) has(public jose.JSONWebKey) bool {
	return slices.ContainsFunc(s.publicKeys(), func(key jose.JSONWebKey) bool {
		same, err := pem.PublicKeysEqual(key.Key, public.Key)
		return err == nil && same && key.KeyID == public.KeyID
	})
}

// publicKeys returns the keys that can verify signatures of tokens. It skips keys for
// encryption and of unknown types.
func (s keySet) publicKeys() []jose.JSONWebKey {
	var all []jose.JSONWebKey
	for _, written := range s.Keys {
		var key jose.JSONWebKey
		if json.Unmarshal(written, &key) != nil || (key.Use != "" && key.Use != useSignature) {
			continue
		}
		// Symmetric keys are not valid here: whoever can verify with one can also sign.
		if public := key.Public(); public.Valid() {
			all = append(all, public)
		}
	}
	return all
}
