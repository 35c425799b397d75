package crypto

import (
	"bufio"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"

	scheme "github.com/dapr/kit/schemes/enc/v1"

	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// EncryptOptions say how to encrypt. Component, KeyName and KeyWrapAlgorithm are required.
type EncryptOptions struct {
	Component string
	// KeyName is the key of the component that encrypts the document's own key.
	KeyName string
	// KeyWrapAlgorithm is "A256KW" or "AES" for a symmetric key, "RSA-OAEP-256" or "RSA" for an
	// RSA key.
	KeyWrapAlgorithm string
	// Cipher is "aes-gcm", which is the default, or "chacha20-poly1305".
	Cipher string
	// OmitKeyName leaves the name of the key out of the document, so that Decrypt needs it.
	OmitKeyName bool
	// DecryptionKeyName is the name of the key in the document. The default is KeyName.
	DecryptionKeyName string

	// names are what the caller's API calls the required options. Error messages use them.
	names struct{ key, algorithm string }
}

// DecryptOptions say how to decrypt. Component is required.
type DecryptOptions struct {
	Component string
	// KeyName replaces the name of the key in the document.
	KeyName string
}

// Encrypt reads in until it ends, and writes it to out as an encrypted document. It needs the
// same memory for any size. Errors of in and out are returned as they are, others are
// *apierror.Error. After an error, what was written is not a complete document.
func (b *Block) Encrypt(ctx context.Context, o EncryptOptions, in io.Reader, out io.Writer) error {
	manifest, fileKey, err := b.newFileKey(ctx, o)
	if err != nil {
		return err
	}
	s, err := newSealer(fileKey, manifest)
	if err != nil {
		return errOperation(err)
	}
	if err := s.writeHeader(out, manifest); err != nil {
		return err
	}
	return s.encrypt(bufio.NewReaderSize(in, scheme.SegmentSize), out)
}

// newFileKey returns a new key for one document, and the document's manifest, which contains
// this key in an encrypted form.
func (b *Block) newFileKey(ctx context.Context, o EncryptOptions) (*scheme.Manifest, []byte, error) {
	open, err := b.open(o.Component)
	if err != nil {
		return nil, nil, err
	}
	defer open.Release()
	if o.KeyName == "" {
		return nil, nil, errBadRequest("missing %s", cmp.Or(o.names.key, "KeyName"))
	}
	if o.KeyWrapAlgorithm == "" {
		return nil, nil, errBadRequest("missing %s", cmp.Or(o.names.algorithm, "KeyWrapAlgorithm"))
	}
	m := &scheme.Manifest{NoncePrefix: make([]byte, scheme.NoncePrefixLength)}
	// The scheme also has AES-CBC, but no component can encrypt a key with it.
	m.KeyWrappingAlgorithm, err = scheme.KeyAlgorithm(strings.ToUpper(o.KeyWrapAlgorithm)).Validate()
	if err != nil || strings.Contains(string(m.KeyWrappingAlgorithm), "CBC") {
		return nil, nil, errBadRequest("key wrap algorithm %q is not supported: use A256KW for a symmetric key, or RSA-OAEP-256", o.KeyWrapAlgorithm)
	}
	if m.Cipher, err = scheme.Cipher(strings.ToUpper(cmp.Or(o.Cipher, "aes-gcm"))).Validate(); err != nil {
		return nil, nil, errBadRequest("cipher %q is not supported: use aes-gcm or chacha20-poly1305", o.Cipher)
	}
	if !o.OmitKeyName {
		m.KeyName = cmp.Or(o.DecryptionKeyName, o.KeyName)
	}

	fileKey := make([]byte, fileKeySize)
	_, _ = rand.Read(fileKey) // never fails: see crypto/rand
	_, _ = rand.Read(m.NoncePrefix)
	wrapped, err := callProvider(ctx, open.Component, opWrapKey, func(ctx context.Context) (sealed, error) {
		return open.Component.wrap(ctx, fileKey, string(m.KeyWrappingAlgorithm), o.KeyName, nil, nil)
	})
	if err != nil {
		return nil, nil, errOperation(fmt.Errorf("failed to wrap the file key: %w", err))
	}
	m.WFK = wrapped.text
	return m, fileKey, nil
}

// Decrypt reads the encrypted document from in, and writes its data to out. It needs the same
// memory for any size. Its errors are like those of Encrypt. After an error, what was written
// is correct but not complete.
func (b *Block) Decrypt(ctx context.Context, o DecryptOptions, in io.Reader, out io.Writer) error {
	open, err := b.open(o.Component)
	if err != nil {
		return err
	}
	open.Release() // the call can last long before it needs the component
	buffered := bufio.NewReaderSize(in, scheme.SegmentSize)
	h, err := readHeader(buffered)
	if err != nil {
		return err
	}
	keyName := cmp.Or(o.KeyName, h.KeyName)
	if keyName == "" {
		return errOperation(scheme.ErrDecryptionKeyMissing)
	}
	fileKey, err := b.fileKey(ctx, o.Component, keyName, &h.Manifest)
	if err != nil {
		return err
	}
	s, err := newSealer(fileKey, &h.Manifest)
	if err != nil {
		return errOperation(err)
	}
	if !hmac.Equal(h.mac, s.mac(h.manifest)) {
		return errOperation(errSignature)
	}
	return s.decrypt(buffered, out)
}

// fileKey decrypts the key of a document. If the component refuses, fileKey logs the reason
// and returns a random key, whose signature then does not match. With a fixed key, anybody could
// write a document that seems to be signed.
func (b *Block) fileKey(ctx context.Context, component, keyName string, m *scheme.Manifest) ([]byte, error) {
	open, err := b.open(component)
	if err != nil {
		return nil, err
	}
	defer open.Release()
	fileKey, err := callProvider(ctx, open.Component, opUnwrapKey, func(ctx context.Context) ([]byte, error) {
		return open.Component.unwrap(ctx, m.WFK, string(m.KeyWrappingAlgorithm), keyName, nil, nil, nil)
	})
	switch {
	case errors.Is(err, outbound.ErrTimeout), ctx.Err() != nil:
		return nil, errOperation(fmt.Errorf("failed to unwrap the file key: %w", err))
	case err != nil:
		b.log.Warn("cannot decrypt a document's key", "component", component, "key", keyName, "error", err)
	case len(fileKey) == fileKeySize:
		return fileKey, nil
	}
	fileKey = make([]byte, fileKeySize)
	_, _ = rand.Read(fileKey)
	return fileKey, nil
}
