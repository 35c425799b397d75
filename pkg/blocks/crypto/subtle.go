package crypto

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/lestrrat-go/jwx/v2/jwk"

	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

// Subtle is the part of the API that uses the keys of providers directly, for small messages.
// Its requests and responses are the messages of the protocol, which HTTP sends as JSON.
type Subtle struct {
	runtimev1.UnimplementedDaprServer
	block *Block
}

var (
	_ block.HTTP = Subtle{}
	_ block.GRPC = Subtle{}
)

// Subtle returns the part of the API that uses keys directly.
func (b *Block) Subtle() Subtle { return Subtle{block: b} }

// SubtleGetKeyAlpha1 returns the public part of a key. The response is empty if there is none.
func (s Subtle) SubtleGetKeyAlpha1(ctx context.Context, in *runtimev1.SubtleGetKeyRequest) (*runtimev1.SubtleGetKeyResponse, error) {
	open, err := s.block.open(in.GetComponentName())
	if err != nil {
		return nil, err
	}
	defer open.Release()
	if in.GetName() == "" {
		return nil, errBadRequest("missing property 'name'")
	}
	encode := map[runtimev1.SubtleGetKeyRequest_KeyFormat]func(jwk.Key) ([]byte, error){
		runtimev1.SubtleGetKeyRequest_PEM: encodePEM, runtimev1.SubtleGetKeyRequest_JSON: func(k jwk.Key) ([]byte, error) { return json.Marshal(k) },
	}[in.GetFormat()]
	if encode == nil {
		return nil, errBadRequest("invalid key format %d: use PEM or JSON", in.GetFormat())
	}
	key, err := callProvider(ctx, open.Component, opGetKey, func(ctx context.Context) (jwk.Key, error) {
		return open.Component.GetKey(ctx, in.GetName())
	})
	if err != nil {
		return nil, errKey(in.GetComponentName(), in.GetName(), err)
	}
	if key == nil {
		return &runtimev1.SubtleGetKeyResponse{}, nil
	}
	text, err := encode(key)
	if err != nil {
		return nil, errKey(in.GetComponentName(), in.GetName(), err)
	}
	name := key.KeyID()
	if name == "" {
		name = in.GetName()
	}
	return &runtimev1.SubtleGetKeyResponse{Name: name, PublicKey: string(text)}, nil
}

func encodePEM(key jwk.Key) ([]byte, error) {
	var raw any
	if err := key.Raw(&raw); err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKIXPublicKey(raw)
	if err != nil {
		return nil, fmt.Errorf("PEM cannot hold this key, use the format JSON: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), nil
}

// request names the key to use.
type request interface {
	GetComponentName() string
	GetKeyName() string
}

// call runs one operation of a component. Callers of the API do not learn why it failed,
// because that can help to guess a key or a text. The log has the reason.
func call[R any](ctx context.Context, s Subtle, in request, operation int, name string, f func(context.Context, *provider) (R, error)) (result R, err error) {
	open, err := s.block.open(in.GetComponentName())
	if err != nil {
		return result, err
	}
	defer open.Release()
	if in.GetKeyName() == "" {
		return result, errBadRequest("missing property 'keyName'")
	}
	result, err = callProvider(ctx, open.Component, operation, func(ctx context.Context) (R, error) { return f(ctx, open.Component) })
	if err != nil {
		s.block.log.Warn("failed to "+name, "component", in.GetComponentName(), "key", in.GetKeyName(), "error", err)
		return result, errOperation(errclass.Of(err).Mark(errors.New("failed to " + name)))
	}
	return result, nil
}

// SubtleEncryptAlpha1 encrypts a small message.
func (s Subtle) SubtleEncryptAlpha1(ctx context.Context, in *runtimev1.SubtleEncryptRequest) (*runtimev1.SubtleEncryptResponse, error) {
	res, err := call(ctx, s, in, opEncrypt, "encrypt", func(ctx context.Context, p *provider) (sealed, error) {
		return newSealed(p.Encrypt(ctx, in.GetPlaintext(), in.GetAlgorithm(), in.GetKeyName(), in.GetNonce(), in.GetAssociatedData()))
	})
	return &runtimev1.SubtleEncryptResponse{Ciphertext: res.text, Tag: res.tag}, err
}

// SubtleDecryptAlpha1 reverses SubtleEncryptAlpha1.
func (s Subtle) SubtleDecryptAlpha1(ctx context.Context, in *runtimev1.SubtleDecryptRequest) (*runtimev1.SubtleDecryptResponse, error) {
	plain, err := call(ctx, s, in, opDecrypt, "decrypt", func(ctx context.Context, p *provider) ([]byte, error) {
		return p.Decrypt(ctx, in.GetCiphertext(), in.GetAlgorithm(), in.GetKeyName(), in.GetNonce(), in.GetTag(), in.GetAssociatedData())
	})
	return &runtimev1.SubtleDecryptResponse{Plaintext: plain}, err
}

// SubtleWrapKeyAlpha1 encrypts a key.
func (s Subtle) SubtleWrapKeyAlpha1(ctx context.Context, in *runtimev1.SubtleWrapKeyRequest) (*runtimev1.SubtleWrapKeyResponse, error) {
	if len(in.GetPlaintextKey()) == 0 {
		return nil, errOperation(errors.New("key is empty"))
	}
	res, err := call(ctx, s, in, opWrapKey, "wrap key", func(ctx context.Context, p *provider) (sealed, error) {
		return p.wrap(ctx, in.GetPlaintextKey(), in.GetAlgorithm(), in.GetKeyName(), in.GetNonce(), in.GetAssociatedData())
	})
	return &runtimev1.SubtleWrapKeyResponse{WrappedKey: res.text, Tag: res.tag}, err
}

// SubtleUnwrapKeyAlpha1 reverses SubtleWrapKeyAlpha1.
func (s Subtle) SubtleUnwrapKeyAlpha1(ctx context.Context, in *runtimev1.SubtleUnwrapKeyRequest) (*runtimev1.SubtleUnwrapKeyResponse, error) {
	plain, err := call(ctx, s, in, opUnwrapKey, "unwrap key", func(ctx context.Context, p *provider) ([]byte, error) {
		return p.unwrap(ctx, in.GetWrappedKey(), in.GetAlgorithm(), in.GetKeyName(), in.GetNonce(), in.GetTag(), in.GetAssociatedData())
	})
	return &runtimev1.SubtleUnwrapKeyResponse{PlaintextKey: plain}, err
}

// SubtleSignAlpha1 signs a digest.
func (s Subtle) SubtleSignAlpha1(ctx context.Context, in *runtimev1.SubtleSignRequest) (*runtimev1.SubtleSignResponse, error) {
	signature, err := call(ctx, s, in, opSign, "sign", func(ctx context.Context, p *provider) ([]byte, error) {
		return p.Sign(ctx, in.GetDigest(), in.GetAlgorithm(), in.GetKeyName())
	})
	return &runtimev1.SubtleSignResponse{Signature: signature}, err
}

// SubtleVerifyAlpha1 reports whether a signature belongs to a digest.
func (s Subtle) SubtleVerifyAlpha1(ctx context.Context, in *runtimev1.SubtleVerifyRequest) (*runtimev1.SubtleVerifyResponse, error) {
	valid, err := call(ctx, s, in, opVerify, "verify", func(ctx context.Context, p *provider) (bool, error) {
		return p.Verify(ctx, in.GetDigest(), in.GetSignature(), in.GetAlgorithm(), in.GetKeyName())
	})
	return &runtimev1.SubtleVerifyResponse{Valid: valid}, err
}
