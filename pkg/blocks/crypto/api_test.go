package crypto_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	scheme "github.com/dapr/kit/schemes/enc/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// serveHTTP returns the URL of the HTTP API, whose bodies have at most 1000 bytes.
func (f fixture) serveHTTP(t *testing.T) string {
	t.Helper()
	server := httptest.NewUnstartedServer(httpapi.New(httpapi.Options{Routes: append(f.Routes(), f.Subtle().Routes()...), MaxBody: 1000}))
	server.Config.ConnState = func(conn net.Conn, state http.ConnState) {
		if state == http.StateNew { // otherwise the system holds megabytes that the client has not read
			_ = conn.(*net.TCPConn).SetWriteBuffer(256 << 10)
		}
	}
	server.Start()
	t.Cleanup(server.Close) // waits for running requests
	return server.URL + "/v1.0-alpha1/"
}

func (f fixture) serveGRPC(t *testing.T) runtimev1.DaprClient {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ended := make(chan error, 1)
	server := grpcapi.New(grpcapi.Options{Methods: []grpcapi.Methods{f.Methods(), f.Subtle().Methods()}, Grace: time.Minute})
	go func() { ended <- server.Serve(t.Context(), listener) }()
	t.Cleanup(func() { require.NoError(t, <-ended, "a call goes on after its caller has left") })
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return runtimev1.NewDaprClient(conn)
}

func put(t *testing.T, url string, body io.Reader, headers ...string) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, url, body)
	require.NoError(t, err)
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	res, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	t.Cleanup(func() { res.Body.Close() })
	return res
}

var aesHeaders = []string{"dapr-key-name: aes", "dapr-key-wrap-algorithm: A256KW"}

func TestHTTPStreams(t *testing.T) {
	f := newFixture(t)
	url := f.serveHTTP(t)
	for _, size := range []int{0, 5, 1 << 20, 20 << 20} { // larger than the limit of other bodies
		data := random(size)
		document := put(t, url+"crypto/vault/encrypt", io.MultiReader(bytes.NewReader(data)), aesHeaders...)
		assert.Equal(t, http.StatusOK, document.StatusCode)
		assert.Equal(t, "application/octet-stream", document.Header.Get("Content-Type"))
		decrypted := put(t, url+"crypto/vault/decrypt", document.Body)
		assert.Equal(t, http.StatusOK, decrypted.StatusCode)
		hash := sha256.New()
		_, err := io.Copy(hash, decrypted.Body)
		require.NoError(t, err)
		want := sha256.Sum256(data)
		assert.Equal(t, want[:], hash.Sum(nil), "%d bytes", size)
	}
}

// Many clients read nothing before they have sent the whole body.
func TestHTTPClientThatReadsLast(t *testing.T) {
	f := newFixture(t)
	address, path, _ := strings.Cut(strings.TrimPrefix(f.serveHTTP(t), "http://"), "/")
	conn, err := net.Dial("tcp", address)
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	const size = 4_000_000
	_, err = fmt.Fprintf(conn, "PUT /%scrypto/vault/encrypt HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n%s\r\n\r\n", path, size, strings.Join(aesHeaders, "\r\n"))
	require.NoError(t, err)
	_, err = conn.Write(make([]byte, size))
	require.NoError(t, err, "the client cannot send everything")
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(t, err)
	defer res.Body.Close()
	n, err := io.Copy(io.Discard, res.Body)
	require.NoError(t, err)
	assert.Greater(t, n, int64(size))
}

// If a document turns out to be changed after the response has begun, the client must see it.
func TestHTTPAbortsTheResponse(t *testing.T) {
	f := newFixture(t)
	url := f.serveHTTP(t)
	document := f.encrypt(t, withAES, make([]byte, 6<<20))
	for name, tt := range map[string]struct {
		document []byte
		status   int
	}{
		"in the first megabytes": {document[:1<<20], http.StatusInternalServerError},
		"after them":             {document[:len(document)-1], http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			res := put(t, url+"crypto/vault/decrypt", bytes.NewReader(tt.document))
			assert.Equal(t, tt.status, res.StatusCode)
			body, err := io.ReadAll(res.Body)
			if tt.status == http.StatusOK {
				require.ErrorIs(t, err, io.ErrUnexpectedEOF)
				return
			}
			require.NoError(t, err)
			assert.JSONEq(t, `{"errorCode":"ERR_CRYPTO","message":"failed to perform operation: failed to decrypt: the document is not complete, or was changed"}`, string(body))
		})
	}
}

// The cleanup of the server fails if a call goes on.
func TestHTTPClientLeaves(t *testing.T) {
	f := newFixture(t)
	url := f.serveHTTP(t)
	ctx, cancel := context.WithCancel(t.Context())
	in, feed := io.Pipe()
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, url+"crypto/vault/encrypt", in)
	require.NoError(t, err)
	req.Header.Set("dapr-key-name", "aes")
	req.Header.Set("dapr-key-wrap-algorithm", "AES")
	go func() {
		_, _ = feed.Write(make([]byte, 6<<20))
		cancel()
		_ = feed.CloseWithError(context.Canceled) // the client waits for the end of its body
	}()
	res, err := http.DefaultClient.Do(req)
	if err == nil { // the response can begin before the client leaves
		defer res.Body.Close()
		_, err = io.Copy(io.Discard, res.Body)
	}
	require.Error(t, err)
	require.Error(t, ctx.Err(), "the client has not left: %v", err)
}

func TestHTTPErrors(t *testing.T) {
	f := newFixture(t)
	f.Components().NotOpen("late", errors.New("connection refused"))
	url := f.serveHTTP(t)
	for name, tt := range map[string]struct {
		path    string
		headers []string
		status  int
		want    string
	}{
		"no key":         {"vault/encrypt", aesHeaders[1:], 400, `{"errorCode":"ERR_BAD_REQUEST","message":"invalid request: missing header 'dapr-key-name'"}`},
		"no algorithm":   {"vault/encrypt", aesHeaders[:1], 400, `{"errorCode":"ERR_BAD_REQUEST","message":"invalid request: missing header 'dapr-key-wrap-algorithm'"}`},
		"no component":   {"valut/encrypt", nil, 400, `{"errorCode":"ERR_CRYPTO_PROVIDER_NOT_FOUND","message":"crypto provider valut not found"}`},
		"not ready":      {"late/decrypt", nil, 500, `{"errorCode":"ERR_CRYPTO_PROVIDERS_NOT_CONFIGURED","message":"crypto provider late is declared but not ready: connection refused"}`},
		"no document":    {"vault/decrypt", nil, 500, `{"errorCode":"ERR_CRYPTO","message":"failed to perform operation: invalid header: this is no document that was encrypted with the scheme dapr.io/enc/v1"}`},
		"unknown cipher": {"vault/encrypt", append([]string{"dapr-data-encryption-cipher: rot13"}, aesHeaders...), 400, `{"errorCode":"ERR_BAD_REQUEST","message":"invalid request: cipher \"rot13\" is not supported: use aes-gcm or chacha20-poly1305"}`},
		"no mode for keys": {
			"vault/encrypt", []string{aesHeaders[0], "dapr-key-wrap-algorithm: A256CBC"}, 400,
			`{"errorCode":"ERR_BAD_REQUEST","message":"invalid request: key wrap algorithm \"A256CBC\" is not supported: use A256KW for a symmetric key, or RSA-OAEP-256"}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			res := put(t, url+"crypto/"+tt.path, strings.NewReader("hello"), tt.headers...)
			body, err := io.ReadAll(res.Body)
			require.NoError(t, err)
			assert.Equal(t, tt.status, res.StatusCode)
			assert.JSONEq(t, tt.want, string(body))
		})
	}
}

// sendAll returns the encrypted document.
func sendAll(t *testing.T, c runtimev1.DaprClient, requests ...*runtimev1.EncryptRequest) ([]byte, error) {
	t.Helper()
	stream, err := c.EncryptAlpha1(t.Context())
	require.NoError(t, err)
	for _, r := range requests {
		if stream.Send(r) != nil { // Recv returns the error
			break
		}
	}
	require.NoError(t, stream.CloseSend())
	var document []byte
	for seq := uint64(0); ; seq++ {
		res, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return document, nil
		}
		if err != nil {
			return nil, err
		}
		assert.Equal(t, seq, res.GetPayload().GetSeq())
		document = append(document, res.GetPayload().GetData()...)
	}
}

func TestGRPCStreams(t *testing.T) {
	f := newFixture(t)
	c := f.serveGRPC(t)
	o := func(change func(*runtimev1.EncryptRequestOptions)) *runtimev1.EncryptRequestOptions {
		o := &runtimev1.EncryptRequestOptions{ComponentName: "vault", KeyName: "aes", KeyWrapAlgorithm: "AES"}
		if change != nil {
			change(o)
		}
		return o
	}
	payload := func(seq uint64, text string) *commonv1.StreamPayload {
		return &commonv1.StreamPayload{Seq: seq, Data: []byte(text)}
	}
	for name, tt := range map[string]struct {
		requests []*runtimev1.EncryptRequest
		text     string // that was encrypted
		want     string // the error
	}{
		"one message":            {[]*runtimev1.EncryptRequest{{Options: o(nil), Payload: payload(0, "hello")}}, "hello", ""},
		"options alone":          {[]*runtimev1.EncryptRequest{{Options: o(nil)}, {Payload: payload(0, "hel")}, {Payload: payload(1, "lo")}}, "hello", ""},
		"an empty message":       {[]*runtimev1.EncryptRequest{{Options: o(nil)}, {Payload: payload(0, "")}, {Payload: payload(1, "lo")}}, "lo", ""},
		"no data":                {[]*runtimev1.EncryptRequest{{Options: o(nil)}}, "", ""},
		"nothing":                {nil, "", "invalid request: first message does not contain the required options"},
		"no options":             {[]*runtimev1.EncryptRequest{{Payload: payload(0, "hello")}}, "", "invalid request: first message does not contain the required options"},
		"options twice":          {[]*runtimev1.EncryptRequest{{Options: o(nil), Payload: payload(0, "hello")}, {Options: o(nil), Payload: payload(1, "hello")}}, "", "invalid request: options found in non-leading message"},
		"a wrong first number":   {[]*runtimev1.EncryptRequest{{Options: o(nil), Payload: payload(1, "hello")}}, "", "invalid request: invalid sequence number received: 1 (expected: 0)"},
		"a number is left out":   {[]*runtimev1.EncryptRequest{{Options: o(nil), Payload: payload(0, "hello")}, {Payload: payload(2, "hello")}}, "", "invalid request: invalid sequence number received: 2 (expected: 1)"},
		"no component":           {[]*runtimev1.EncryptRequest{{Options: o(func(o *runtimev1.EncryptRequestOptions) { o.ComponentName = "" })}}, "", "invalid request: missing component name"},
		"no key":                 {[]*runtimev1.EncryptRequest{{Options: o(func(o *runtimev1.EncryptRequestOptions) { o.KeyName = "" })}}, "", "invalid request: missing property 'keyName' in the options message"},
		"no key wrap algorithm":  {[]*runtimev1.EncryptRequest{{Options: o(func(o *runtimev1.EncryptRequestOptions) { o.KeyWrapAlgorithm = "" })}}, "", "invalid request: missing property 'keyWrapAlgorithm' in the options message"},
		"a component by mistake": {[]*runtimev1.EncryptRequest{{Options: o(func(o *runtimev1.EncryptRequestOptions) { o.ComponentName = "valut" })}}, "", "crypto provider valut not found"},
	} {
		t.Run(name, func(t *testing.T) {
			document, err := sendAll(t, c, tt.requests...)
			if tt.want != "" {
				assert.Equal(t, codes.InvalidArgument, status.Code(err))
				assert.Equal(t, tt.want, status.Convert(err).Message())
				return
			}
			require.NoError(t, err)
			text, err := f.decrypt(t, document)
			require.NoError(t, err)
			assert.Equal(t, tt.text, string(text))
		})
	}
}

func TestGRPCDecrypts(t *testing.T) {
	f := newFixture(t)
	c := f.serveGRPC(t)
	data := random(3 * scheme.SegmentSize)
	document := f.encrypt(t, withAES, data)
	for name, tt := range map[string]struct {
		document []byte
		want     string
	}{
		"as it was":    {document, ""},
		"not complete": {document[:len(document)-1], "failed to perform operation: failed to decrypt: the document is not complete, or was changed"},
	} {
		t.Run(name, func(t *testing.T) {
			stream, err := c.DecryptAlpha1(t.Context())
			require.NoError(t, err)
			require.NoError(t, stream.Send(&runtimev1.DecryptRequest{
				Options: &runtimev1.DecryptRequestOptions{ComponentName: "vault"}, Payload: &commonv1.StreamPayload{Data: tt.document},
			}))
			require.NoError(t, stream.CloseSend())
			var got []byte
			for err == nil {
				var res *runtimev1.DecryptResponse
				res, err = stream.Recv()
				got = append(got, res.GetPayload().GetData()...)
			}
			if tt.want == "" {
				require.ErrorIs(t, err, io.EOF)
				assert.True(t, bytes.Equal(data, got))
				return
			}
			assert.Equal(t, codes.Internal, status.Code(err))
			assert.Equal(t, tt.want, status.Convert(err).Message())
		})
	}
}

// The cleanup of the server fails if a call goes on.
func TestGRPCClientLeaves(t *testing.T) {
	c := newFixture(t).serveGRPC(t)
	ctx, cancel := context.WithCancel(t.Context())
	stream, err := c.EncryptAlpha1(ctx)
	require.NoError(t, err)
	require.NoError(t, stream.Send(&runtimev1.EncryptRequest{
		Options: &runtimev1.EncryptRequestOptions{ComponentName: "vault", KeyName: "aes", KeyWrapAlgorithm: "AES"}, Payload: &commonv1.StreamPayload{Data: []byte("hello")},
	}))
	_, err = stream.Recv() // the header
	require.NoError(t, err)
	cancel()
	_, err = stream.Recv()
	assert.Equal(t, codes.Canceled, status.Code(err))
}

// subtle calls an operation over HTTP. The response is an empty map after an error.
func subtle(t *testing.T, url, operation string, request map[string]any) (response map[string]any, message string) {
	t.Helper()
	body, err := json.Marshal(request)
	require.NoError(t, err)
	res, err := http.Post(url+"subtlecrypto/vault/"+operation, "application/json", bytes.NewReader(body))
	require.NoError(t, err)
	defer res.Body.Close()
	require.NoError(t, json.NewDecoder(res.Body).Decode(&response))
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Sprint(res.StatusCode, response["errorCode"], ": ", response["message"])
	}
	return response, ""
}

func TestSubtleOperations(t *testing.T) {
	f := newFixture(t)
	url := f.serveHTTP(t)
	digest := sha256.Sum256([]byte("hello"))
	for name, tt := range map[string]struct {
		first, second  string // operations that belong together
		in             map[string]any
		field          string // of the input, and of the second response
		also           string // a field of the first response that the second request needs
		out, secondsIn string // names of the result in the first response and in the second request
	}{
		"RSA": {"encrypt", "decrypt", map[string]any{"keyName": "rsa.pem", "algorithm": "RSA-OAEP", "plaintext": []byte("hello")}, "plaintext", "", "ciphertext", "ciphertext"},
		"AES": {
			"encrypt", "decrypt", map[string]any{"keyName": "aes", "algorithm": "A256GCM", "plaintext": []byte("hello"), "nonce": make([]byte, 12), "associatedData": []byte("x")},
			"plaintext", "tag", "ciphertext", "ciphertext",
		},
		"a wrapped key": {"wrapkey", "unwrapkey", map[string]any{"keyName": "aes", "algorithm": "A256KW", "plaintextKey": digest[:]}, "plaintextKey", "", "wrappedKey", "wrappedKey"},
	} {
		t.Run(name, func(t *testing.T) {
			first, message := subtle(t, url, tt.first, tt.in)
			require.Empty(t, message)
			second := map[string]any{tt.secondsIn: first[tt.out], "keyName": tt.in["keyName"], "algorithm": tt.in["algorithm"], "nonce": tt.in["nonce"], "associatedData": tt.in["associatedData"]}
			if tt.also != "" {
				second[tt.also] = first[tt.also]
			}
			response, message := subtle(t, url, tt.second, second)
			require.Empty(t, message)
			want, err := json.Marshal(tt.in[tt.field])
			require.NoError(t, err)
			assert.Equal(t, string(want), fmt.Sprintf("%q", response[tt.field]))
		})
	}

	signed, message := subtle(t, url, "sign", map[string]any{"keyName": "rsa.pem", "algorithm": "PS256", "digest": digest[:]})
	require.Empty(t, message)
	request := map[string]any{"keyName": "rsa.pem", "algorithm": "PS256", "digest": digest[:], "signature": signed["signature"]}
	response, _ := subtle(t, url, "verify", request)
	assert.Equal(t, map[string]any{"valid": true}, response)
	request["digest"] = make([]byte, 32)
	response, _ = subtle(t, url, "verify", request)
	assert.Equal(t, map[string]any{"valid": false}, response)

	response, _ = subtle(t, url, "getkey", map[string]any{"name": "rsa.pem"})
	assert.Contains(t, response["publicKey"], "-----BEGIN PUBLIC KEY-----\n")
	assert.Equal(t, "rsa.pem", response["name"])
	response, _ = subtle(t, url, "getkey", map[string]any{"name": "rsa.pem", "format": "JSON"})
	assert.Contains(t, response["publicKey"], `"kty":"RSA"`)
	assert.NotContains(t, response["publicKey"], `"d"`, "the private part")
}

// The log says why an operation failed, but the caller does not learn it.
func TestSubtleErrors(t *testing.T) {
	f := newFixture(t)
	url := f.serveHTTP(t)
	for operation, want := range map[string]string{
		"encrypt": "failed to encrypt", "decrypt": "failed to decrypt", "wrapkey": "failed to wrap key", "unwrapkey": "failed to unwrap key",
		"sign": "failed to sign", "verify": "failed to verify",
	} {
		_, message := subtle(t, url, operation, map[string]any{"keyName": "none", "algorithm": "A256GCM", "plaintextKey": []byte("x")})
		assert.Equal(t, "500ERR_CRYPTO: failed to perform operation: "+want, message)
		assert.Contains(t, f.log.String(), `msg="`+want+`"`)
	}
	assert.Contains(t, f.log.String(), "no such file")
	_, message := subtle(t, url, "getkey", map[string]any{"name": "aes"})
	assert.Equal(t, "500ERR_CRYPTO_KEY: failed to get the key aes from crypto provider vault: key not found", message, "a symmetric key has no public part")
	_, message = subtle(t, url, "getkey", map[string]any{"name": "rsa.pem", "format": 7})
	assert.Equal(t, "400ERR_BAD_REQUEST: invalid request: invalid key format 7: use PEM or JSON", message)
	_, message = subtle(t, url, "getkey", map[string]any{})
	assert.Equal(t, "400ERR_BAD_REQUEST: invalid request: missing property 'name'", message)
	_, message = subtle(t, url, "sign", map[string]any{"digest": []byte("x")})
	assert.Equal(t, "400ERR_BAD_REQUEST: invalid request: missing property 'keyName'", message)
	_, message = subtle(t, url, "sign", map[string]any{"digest": "***"})
	assert.Contains(t, message, "400ERR_MALFORMED_REQUEST: ")
	_, message = subtle(t, url, "wrapkey", map[string]any{"keyName": "aes", "algorithm": "A256KW"})
	assert.Equal(t, "500ERR_CRYPTO: failed to perform operation: key is empty", message)
}
