package crypto

import (
	"bufio"
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"

	scheme "github.com/dapr/kit/schemes/enc/v1"
	"golang.org/x/crypto/chacha20poly1305"
)

// This file reads and writes documents in the scheme dapr.io/enc/v1, which
// https://github.com/dapr/kit/blob/main/schemes/enc/v1/README.md describes. The functions of
// that library are not used, because its Decrypt mixes up documents that are decrypted at the
// same time, and because its goroutines go on if the caller stops.

const fileKeySize = 32

// errSignature also stands for a file key that cannot be decrypted: the difference could help an
// attacker to decrypt it.
var errSignature = errors.New("failed to validate the document's signature")

// sealer encrypts or decrypts one document.
type sealer struct {
	macKey      []byte
	aead        cipher.AEAD
	noncePrefix []byte
}

func newSealer(fileKey []byte, m *scheme.Manifest) (*sealer, error) {
	macKey, err := hkdf.Key(sha256.New, fileKey, nil, "header", 32)
	if err != nil {
		return nil, err
	}
	dataKey, err := hkdf.Key(sha256.New, fileKey, m.NoncePrefix, "payload", 32)
	if err != nil {
		return nil, err
	}
	s := &sealer{macKey: macKey, noncePrefix: m.NoncePrefix}
	if m.Cipher == scheme.CipherChaCha20Poly1305 {
		s.aead, err = chacha20poly1305.New(dataKey)
		return s, err
	}
	block, err := aes.NewCipher(dataKey)
	if err != nil {
		return nil, err
	}
	s.aead, err = cipher.NewGCM(block)
	return s, err
}

// mac returns the signature of a manifest.
func (s *sealer) mac(manifest []byte) []byte {
	h := hmac.New(sha256.New, s.macKey)
	for _, line := range [][]byte{[]byte(scheme.SchemeName), manifest} {
		h.Write(line)
		h.Write([]byte{'\n'})
	}
	return h.Sum(nil)
}

// writeHeader writes the lines before the data.
func (s *sealer) writeHeader(out io.Writer, m *scheme.Manifest) error {
	manifest, err := json.Marshal(m)
	if err != nil {
		return errOperation(err)
	}
	header := fmt.Appendf(nil, "%s\n%s\n%s\n", scheme.SchemeName, manifest, base64.StdEncoding.EncodeToString(s.mac(manifest)))
	if len(header) > scheme.SegmentSize {
		return errBadRequest("the name of the key is too long")
	}
	_, err = out.Write(header)
	return err
}

// header is what stands before the data.
type header struct {
	manifest []byte // as JSON
	mac      []byte
	scheme.Manifest
}

func readHeader(in *bufio.Reader) (*header, error) {
	var lines [3][]byte
	for i := range lines {
		line, err := in.ReadSlice('\n')
		switch {
		case err == io.EOF, errors.Is(err, bufio.ErrBufferFull), err == nil && i == 0 && string(line) != scheme.SchemeName+"\n":
			return nil, errOperation(fmt.Errorf("invalid header: this is no document that was encrypted with the scheme %s", scheme.SchemeName))
		case err != nil:
			return nil, err
		}
		lines[i] = bytes.Clone(line[:len(line)-1])
	}
	h := &header{manifest: lines[1]}
	if json.Unmarshal(h.manifest, &h.Manifest) != nil || h.Validate() != nil {
		return nil, errOperation(errors.New("invalid header: invalid manifest"))
	}
	var err error
	if h.mac, err = base64.StdEncoding.DecodeString(string(lines[2])); err != nil {
		return nil, errOperation(errors.New("invalid header: invalid signature"))
	}
	return h, nil
}

// encrypt writes all data of in to out.
func (s *sealer) encrypt(in *bufio.Reader, out io.Writer) error {
	return s.eachSegment(in, scheme.SegmentSize, func(nonce, segment []byte) error {
		_, err := out.Write(s.aead.Seal(segment[:0], nonce, segment, nil))
		return err
	})
}

// decrypt writes all data of in to out. It writes only data that nobody has changed.
func (s *sealer) decrypt(in *bufio.Reader, out io.Writer) error {
	return s.eachSegment(in, scheme.SegmentSize+scheme.SegmentOverhead, func(nonce, segment []byte) error {
		data, err := s.aead.Open(segment[:0], nonce, segment, nil)
		if err != nil {
			return errOperation(errors.New("failed to decrypt: the document is not complete, or was changed"))
		}
		_, err = out.Write(data)
		return err
	})
}

// eachSegment splits the data into segments and calls f for each. Only the last one can be
// shorter than size. f may write to the segment, and may append SegmentOverhead bytes to it.
func (s *sealer) eachSegment(in *bufio.Reader, size int, f func(nonce, segment []byte) error) error {
	buf := make([]byte, size, scheme.SegmentSize+scheme.SegmentOverhead)
	nonce := make([]byte, s.aead.NonceSize())
	copy(nonce, s.noncePrefix)
	for number := uint32(0); ; number++ {
		n, last, err := fill(in, buf)
		if err != nil {
			return err
		}
		if n == 0 { // an empty document has no segment
			return nil
		}
		binary.BigEndian.PutUint32(nonce[scheme.NoncePrefixLength:], number)
		if last {
			nonce[len(nonce)-1] = 1
		}
		if err := f(nonce, buf[:n]); err != nil || last {
			return err
		}
		if number == math.MaxUint32 {
			return errOperation(errors.New("the data is larger than the scheme allows"))
		}
	}
}

// fill reads until buf is full or the data ends, and reports whether the data has ended.
// io.ReadFull cannot do this: its error for too little data is also the one of a connection
// that broke. For the same reason, an error that wraps io.EOF is not the end.
func fill(in *bufio.Reader, buf []byte) (n int, ended bool, err error) {
	for n < len(buf) && err == nil {
		var more int
		more, err = in.Read(buf[n:])
		n += more
	}
	if err == nil {
		_, err = in.Peek(1)
	}
	if err == io.EOF {
		return n, true, nil
	}
	return n, false, err
}
