package driver

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
)

// This file lists the keys of a store in which a listing is expensive: the database may read all its rows, bill
// for them, or require a permission that reads and writes do not need.
//
// A driver for such a database implements KeyScanner in place of contrib.KeysLiker. The sidecar calls a KeysLiker in the
// background, for example to recover workflows. It calls a KeyScanner only for a user's command.

// ScanRequest is a request for a page of keys.
type ScanRequest struct {
	// Prefix selects the stored keys that begin with it.
	Prefix string
	// Token is the token of the previous page. It is empty for the first page.
	Token string
	// Limit is about how many keys a page has. It must be more than 0.
	Limit int
}

// ScannedKey identifies a row.
type ScannedKey struct {
	// Name is the whole stored key.
	Name string
	// Partition is the metadata partitionKey that a read of the row needs, or "". Two rows can differ only in it.
	Partition string
}

// Metadata returns the metadata that a read or a write of the row needs. It can be nil.
func (k ScannedKey) Metadata() map[string]string {
	if k.Partition == "" {
		return nil
	}
	return map[string]string{"partitionKey": k.Partition}
}

// ScanPage has keys in the store's own order.
type ScanPage struct {
	Keys []ScannedKey
	// Token is for the next page. It is empty on the last page. A page without keys can have one.
	Token string
}

// KeyScanner is a driver that lists its keys on demand.
type KeyScanner interface {
	// ScanKeys returns a page of the keys that have not expired, with the strongest consistency that the database has.
	// The page may also have keys with other prefixes, and its token may have any bytes. ScanKeys is called
	// concurrently, and a retry repeats a token.
	ScanKeys(ctx context.Context, r ScanRequest) (ScanPage, error)
}

// SealedScanner returns a KeyScanner with encrypted tokens, which only that KeyScanner accepts. A driver's token often contains the
// last key that the database has read, which can belong to another app.
func SealedScanner(driver KeyScanner) (KeyScanner, error) {
	key := make([]byte, 32)
	rand.Read(key)
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return sealed{driver, aead}, err
}

type sealed struct {
	driver KeyScanner
	aead   cipher.AEAD
}

// ScanKeys implements KeyScanner.
func (s sealed) ScanKeys(ctx context.Context, r ScanRequest) (ScanPage, error) {
	if r.Token != "" {
		token, err := base64.RawURLEncoding.DecodeString(r.Token)
		if err == nil {
			token, err = s.aead.Open(nil, nil, token, []byte(r.Prefix))
		}
		if err != nil {
			return ScanPage{}, KeyErrorf("a token is valid only with the same prefix and sidecar, until the component reloads: list again without one")
		}
		r.Token = string(token)
	}
	page, err := s.driver.ScanKeys(ctx, r)
	if page.Token != "" {
		page.Token = base64.RawURLEncoding.EncodeToString(s.aead.Seal(nil, nil, []byte(page.Token), []byte(r.Prefix)))
	}
	return page, err
}
