package crypto

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
)

// group and subtleGroup are the names of the operations in the Configuration's spec.api.
const (
	group       = "crypto"
	subtleGroup = "subtlecrypto"
)

// Routes returns the HTTP operations.
func (b *Block) Routes() []httpapi.Route {
	route := func(operation, name string, h httpapi.HandlerFunc) httpapi.Route {
		return httpapi.Route{
			Methods: []string{http.MethodPut}, Path: "/v1.0-alpha1/crypto/{component}/" + operation, Group: group, Version: "v1alpha1",
			Name: name, Handler: h,
		}
	}
	return []httpapi.Route{route("encrypt", "Encrypt", b.encrypt), route("decrypt", "Decrypt", b.decrypt)}
}

func (b *Block) encrypt(w http.ResponseWriter, r *http.Request) error {
	o := EncryptOptions{
		Component: httpapi.Param(r, "component"), KeyName: r.Header.Get("dapr-key-name"), KeyWrapAlgorithm: r.Header.Get("dapr-key-wrap-algorithm"),
		Cipher: r.Header.Get("dapr-data-encryption-cipher"), DecryptionKeyName: r.Header.Get("dapr-decryption-key-name"),
		OmitKeyName: isTrue(r.Header.Get("dapr-omit-decryption-key-name")),
	}
	o.names.key, o.names.algorithm = "header 'dapr-key-name'", "header 'dapr-key-wrap-algorithm'"
	return stream(w, r, func(in io.Reader, out io.Writer) error { return b.Encrypt(r.Context(), o, in, out) })
}

func (b *Block) decrypt(w http.ResponseWriter, r *http.Request) error {
	o := DecryptOptions{Component: httpapi.Param(r, "component"), KeyName: r.Header.Get("dapr-key-name")}
	return stream(w, r, func(in io.Reader, out io.Writer) error { return b.Decrypt(r.Context(), o, in, out) })
}

func isTrue(header string) bool {
	return slices.Contains([]string{"y", "yes", "true", "t", "on", "1"}, strings.ToLower(header))
}

// stream calls f with the body of the request and of the response. If f fails after the response
// has begun, the connection is aborted, so that the client cannot take the response for complete.
func stream(w http.ResponseWriter, r *http.Request, f func(in io.Reader, out io.Writer) error) error {
	a := &response{w: w, control: http.NewResponseController(w)}
	err := f(httpapi.StreamBody(r), a)
	if err != nil && a.begun {
		return fmt.Errorf("%w: %w", http.ErrAbortHandler, err)
	}
	if err != nil {
		return err
	}
	return a.end()
}

const (
	// maxHeld is how much of a response is held back, in bytes. It is the default of the largest
	// body, so that clients that read nothing before they have sent everything can do so.
	maxHeld = 4 << 20
	// patience is how long a client may read nothing.
	patience = 5 * time.Minute
)

// response holds the response back until it is complete or larger than maxHeld. Until then, an
// error can still have its own status.
type response struct {
	w       http.ResponseWriter
	control *http.ResponseController
	held    bytes.Buffer
	begun   bool
}

// Write implements io.Writer.
func (a *response) Write(p []byte) (int, error) {
	if !a.begun && a.held.Len()+len(p) <= maxHeld {
		return a.held.Write(p)
	}
	if !a.begun {
		_ = a.control.EnableFullDuplex() // an error means HTTP/2, which always is
		a.begin()
		if err := a.send(a.held.Bytes()); err != nil {
			return 0, err
		}
		a.held = bytes.Buffer{}
	}
	return len(p), a.send(p)
}

func (a *response) begin() {
	a.begun = true
	a.w.Header().Set("Content-Type", "application/octet-stream")
	a.w.WriteHeader(http.StatusOK)
}

func (a *response) send(p []byte) error {
	_ = a.control.SetWriteDeadline(time.Now().Add(patience)) // fails only in tests without a connection
	if _, err := a.w.Write(p); err != nil {
		return apierror.New(codeOperation, http.StatusInternalServerError, codes.Internal, "the client did not read the response: %w", err)
	}
	return nil
}

func (a *response) end() error {
	if !a.begun {
		a.w.Header().Set("Content-Length", strconv.Itoa(a.held.Len()))
		a.begin()
		if err := a.send(a.held.Bytes()); err != nil {
			return fmt.Errorf("%w: %w", http.ErrAbortHandler, err)
		}
	}
	_ = a.control.SetWriteDeadline(time.Time{}) // the connection can have another request
	return nil
}

// Routes returns the HTTP operations.
func (s Subtle) Routes() []httpapi.Route {
	return []httpapi.Route{
		subtleRoute("GetKey", s.SubtleGetKeyAlpha1),
		subtleRoute("Encrypt", s.SubtleEncryptAlpha1),
		subtleRoute("Decrypt", s.SubtleDecryptAlpha1),
		subtleRoute("WrapKey", s.SubtleWrapKeyAlpha1),
		subtleRoute("UnwrapKey", s.SubtleUnwrapKeyAlpha1),
		subtleRoute("Sign", s.SubtleSignAlpha1),
		subtleRoute("Verify", s.SubtleVerifyAlpha1),
	}
}

// subtleRoute returns the route of an operation whose messages are JSON. The path has the name of
// the component.
func subtleRoute[In any, Request interface {
	*In
	proto.Message
}, Response proto.Message](operation string, call func(context.Context, Request) (Response, error)) httpapi.Route {
	form := jsonbody.New(jsonbody.Rules{}, Request(new(In)))
	return httpapi.Route{
		Methods: []string{http.MethodPost}, Path: "/v1.0-alpha1/subtlecrypto/{component}/" + strings.ToLower(operation), Group: subtleGroup, Version: "v1alpha1",
		ErrorCategory: group, Name: "Subtle" + operation,
		Handler: func(w http.ResponseWriter, r *http.Request) error {
			in := Request(new(In))
			var body json.RawMessage
			if err := httpapi.DecodeJSON(r, form.Of(&body), httpapi.Into(in)); err != nil {
				return err
			}
			m := in.ProtoReflect()
			m.Set(m.Descriptor().Fields().ByName("component_name"), protoreflect.ValueOfString(httpapi.Param(r, "component")))
			out, err := call(r.Context(), in)
			if err != nil {
				return err
			}
			return httpapi.WriteMessage(w, protojson.MarshalOptions{EmitUnpopulated: true}, out)
		},
	}
}
