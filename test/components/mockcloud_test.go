package components

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	redisserver "github.com/alicebob/miniredis/v2/server"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// What the mock cloud trusts.
const (
	appSPIFFEID   = "spiffe://public/ns/default/shop"
	azureAudience = "api://AzureADTokenExchange"
	// podToken stands for the token that Kubernetes mounts into a pod.
	podToken = "token-of-the-pod"
)

// The proofs with which a component can have logged in.
const (
	firstSVID   = "the first SVID"
	renewedSVID = "a renewed SVID"
	ofPlatform  = "the platform's identity"
)

// grant is what a token or an access key of the mock cloud stands for.
type grant struct {
	principal string // a client ID or a role
	proof     string
}

// mockCloud has the logins of Azure, AWS and Google, and services that accept only what these have issued. Some
// drivers have a fixed host, so it is also the proxy of the sidecar. It responds for every host itself, and
// forwards nothing.
type mockCloud struct {
	sentry      sentryKeys
	url, tlsURL string
	namespace   string // of Service Bus
	certificate tls.Certificate
	rootFile    string

	mu       sync.Mutex
	renewing bool              // all SVIDs that are new from now on are renewed ones
	first    map[string]bool   // the IDs of the other SVIDs
	issued   map[string]grant  // by token or access key
	used     map[string]string // the proof of each principal's last call of a service
}

func startMockCloud(t *testing.T, sentry sentryKeys) *mockCloud {
	t.Helper()
	c := &mockCloud{sentry: sentry, first: make(map[string]bool), issued: make(map[string]grant), used: make(map[string]string)}
	c.namespace = "127.0.0.1:" + servers.FreePort(t)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		DNSNames: []string{
			"login.microsoftonline.com", "shop.vault.azure.net", "rolesanywhere.eu-west-1.amazonaws.com", "storage.googleapis.com",
			c.namespace, // its client takes the port for a part of the name
		},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	c.certificate = tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	c.rootFile = writeTemp(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))

	routes := c.routes()
	secure := httptest.NewUnstartedServer(routes)
	secure.TLS = &tls.Config{Certificates: []tls.Certificate{c.certificate}}
	secure.Config.ErrorLog = log.New(io.Discard, "", 0) // the end of a sidecar interrupts handshakes
	secure.StartTLS()
	t.Cleanup(secure.Close)
	c.tlsURL = secure.URL
	c.url = serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodConnect {
			routes.ServeHTTP(w, r)
			return
		}
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			fmt.Fprint(conn, "HTTP/1.1 200 OK\r\n\r\n")
			relay(conn, secure.Listener.Addr().String())
		}
	}))
	return c
}

// env points every client at the mock, also in place of the metadata services, and lets it trust no other server.
func (c *mockCloud) env(t *testing.T) []string {
	t.Helper()
	return []string{
		"HTTPS_PROXY=" + c.url, "HTTP_PROXY=" + c.url, "SSL_CERT_FILE=" + c.rootFile, "SSL_CERT_DIR=" + t.TempDir(),
		"AWS_ENDPOINT_URL=" + c.url, "AWS_EC2_METADATA_DISABLED=true",
		"IDENTITY_ENDPOINT=" + c.url + "/managed-identity", "IDENTITY_HEADER=" + podToken,
		"GCE_METADATA_HOST=" + strings.TrimPrefix(c.url, "http://"),
	}
}

func writeTemp(t *testing.T, content string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// relay connects a client to a server of the test until one of them ends.
func relay(client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	go func() {
		defer server.Close()
		_, _ = io.Copy(server, client)
	}()
	_, _ = io.Copy(client, server)
}

// acceptEach returns the address of a server that calls handle for each connection until the test ends.
func acceptEach(t *testing.T, address string, handle func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go handle(conn)
		}
	}()
	return l.Addr().String()
}

func (c *mockCloud) routes() http.Handler {
	mux := http.NewServeMux()
	// login serves a function that returns the response, or why the login is refused.
	login := func(pattern string, f func(*http.Request) (string, error)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			response, err := f(r)
			if err != nil {
				http.Error(w, err.Error(), http.StatusForbidden)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, response)
		})
	}
	mux.HandleFunc("login.microsoftonline.com/tenant/v2.0/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"issuer": "%[1]s/v2.0", "authorization_endpoint": "%[1]s/authorize", "token_endpoint": "%[1]s/token"}`, "https://login.microsoftonline.com/tenant")
	})
	login("login.microsoftonline.com/tenant/token", c.entraID)
	login("/managed-identity", c.managedIdentity)
	login("rolesanywhere.eu-west-1.amazonaws.com/sessions", c.rolesAnywhere)
	login("/web-identity/", c.webIdentity)
	login("/pod-identity", c.podIdentity)
	login("/computeMetadata/v1/instance/service-accounts/default/token", c.googleMetadata)
	mux.HandleFunc("/computeMetadata/", http.NotFound)
	mux.HandleFunc("/", c.service)
	return mux
}

// issue returns a token in the form of Entra ID, which also serves as an access key.
func (c *mockCloud) issue(principal, proof string) string {
	encode := base64.RawURLEncoding.EncodeToString
	token := encode([]byte(`{"alg":"HS256"}`)) + "." + encode([]byte(`{"oid":"shop"}`)) + "." + encode([]byte(rand.Text()))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.issued[token] = grant{principal, proof}
	return token
}

var cloudToken = regexp.MustCompile(`eyJ[\w-]+\.[\w-]+\.[\w-]+`)

// admit reports whether a header or a password has an issued token, and records its use.
func (c *mockCloud) admit(credential string) bool {
	credential, _ = url.PathUnescape(credential)
	c.mu.Lock()
	defer c.mu.Unlock()
	g, ok := c.issued[cloudToken.FindString(credential)]
	if ok {
		c.used[g.principal] = g.proof
	}
	return ok
}

func (c *mockCloud) lastProof(principal string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used[principal]
}

func (c *mockCloud) expectRenewal() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.renewing = true
}

func (c *mockCloud) proofOf(svid string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.renewing && !c.first[svid] {
		return renewedSVID
	}
	c.first[svid] = true
	return firstSVID
}

// entraID has federated credentials for the pod and for sentry. Its tokens expire at once, so each call needs a login.
func (c *mockCloud) entraID(r *http.Request) (string, error) {
	proof := ofPlatform
	if assertion := r.FormValue("client_assertion"); assertion != podToken {
		parsed, err := jwt.ParseSigned(assertion, []jose.SignatureAlgorithm{jose.RS256})
		if err != nil {
			return "", err
		}
		var claims jwt.Claims
		if err := parsed.Claims(c.sentry.keys, &claims); err != nil {
			return "", err
		}
		if err := claims.Validate(jwt.Expected{Issuer: c.sentry.issuer, Subject: appSPIFFEID}); err != nil {
			return "", err
		}
		if !slices.Equal(claims.Audience, jwt.Audience{azureAudience}) {
			return "", fmt.Errorf("the audiences are %q", claims.Audience)
		}
		proof = c.proofOf(claims.ID)
	}
	return fmt.Sprintf(`{"access_token": %q, "expires_in": 0}`, c.issue(r.FormValue("client_id"), proof)), nil
}

var errNotThePod = errors.New("this is not the token of the pod")

func (c *mockCloud) managedIdentity(r *http.Request) (string, error) {
	if r.Header.Get("X-Identity-Header") != podToken {
		return "", errNotThePod
	}
	return fmt.Sprintf(`{"access_token": %q, "expires_in": 3600}`, c.issue(r.FormValue("client_id"), ofPlatform)), nil
}

func inAnHour() string { return time.Now().Add(time.Hour).UTC().Format(time.RFC3339) }

func (c *mockCloud) webIdentity(r *http.Request) (string, error) {
	if r.FormValue("Action") != "AssumeRoleWithWebIdentity" || r.FormValue("WebIdentityToken") != podToken {
		return "", errNotThePod
	}
	return fmt.Sprintf(`<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
		<AccessKeyId>%s</AccessKeyId><SecretAccessKey>any</SecretAccessKey><SessionToken>any</SessionToken><Expiration>%s</Expiration>
		</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, c.issue(r.FormValue("RoleArn"), ofPlatform), inAnHour()), nil
}

func (c *mockCloud) podIdentity(r *http.Request) (string, error) {
	if r.Header.Get("Authorization") != podToken {
		return "", errNotThePod
	}
	return fmt.Sprintf(`{"AccessKeyId": %q, "SecretAccessKey": "any", "Token": "any", "Expiration": %q}`, c.issue("pod-identity", ofPlatform), inAnHour()), nil
}

// googleMetadata needs no token, because GKE knows the pod by its address.
func (c *mockCloud) googleMetadata(r *http.Request) (string, error) {
	if r.Header.Get("Metadata-Flavor") != "Google" {
		return "", errors.New("the header Metadata-Flavor is missing")
	}
	return fmt.Sprintf(`{"access_token": %q, "token_type": "Bearer", "expires_in": 3600}`, c.issue("google", ofPlatform)), nil
}

// service stands for every HTTP service. Its responses have the fields that the drivers of the tests need.
func (c *mockCloud) service(w http.ResponseWriter, r *http.Request) {
	if !c.admit(r.Header.Get("Authorization")) {
		// The client of Key Vault logs in only after this challenge.
		w.Header().Set("WWW-Authenticate", `Bearer authorization="https://login.microsoftonline.com/tenant", resource="https://vault.azure.net"`)
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	w.Header().Set("Sync-Token", "a=b;sn=1")
	w.Header().Set("ETag", `"1"`)
	if r.Header.Get("X-Amz-Target") == "AmazonSQS.ReceiveMessage" {
		time.Sleep(200 * time.Millisecond) // the driver expects a long poll
	}
	switch action := r.FormValue("Action"); {
	case action != "": // SNS
		fmt.Fprintf(w, `<%[1]sResponse><%[1]sResult><TopicArn>t</TopicArn><SubscriptionArn>s</SubscriptionArn></%[1]sResult></%[1]sResponse>`, action)
	case r.Method == http.MethodPut:
		w.WriteHeader(http.StatusCreated)
	case strings.HasSuffix(r.URL.Path, "/messages"):
		fmt.Fprint(w, `<QueueMessagesList/>`)
	default:
		fmt.Fprintf(w, `{"key": "a", "value": "AAAA", "Name": "a", "SecretString": "x", "QueueUrl": "%s/queue", "Attributes": {"QueueArn": "q"}}`, c.url)
	}
}

// redis returns the address of a server whose passwords are the tokens.
func (c *mockCloud) redis(t *testing.T) string {
	t.Helper()
	server := miniredis.RunT(t)
	server.Server().SetPreHook(func(client *redisserver.Peer, command string, args ...string) bool {
		switch {
		case command != "HELLO" && command != "AUTH":
			return false
		case c.admit(strings.Join(args, " ")):
			client.WriteMapLen(0)
		default:
			client.WriteError("WRONGPASS unknown token")
		}
		return true
	})
	return server.Addr()
}

// postgreSQL returns the connection string for a server whose passwords are the tokens. It responds only pings.
func (c *mockCloud) postgreSQL(t *testing.T) string {
	t.Helper()
	address := acceptEach(t, "127.0.0.1:0", func(conn net.Conn) {
		defer conn.Close()
		server := pgproto3.NewBackend(conn, conn)
		if _, err := server.ReceiveStartupMessage(); err != nil {
			return
		}
		server.Send(new(pgproto3.AuthenticationCleartextPassword))
		for server.Flush() == nil {
			message, err := server.Receive()
			if err != nil {
				return
			}
			switch m := message.(type) {
			case *pgproto3.PasswordMessage:
				if !c.admit(m.Password) {
					return
				}
				server.Send(new(pgproto3.AuthenticationOk))
			case *pgproto3.Query:
				server.Send(new(pgproto3.EmptyQueryResponse))
			case *pgproto3.Sync:
				server.Send(&pgproto3.ErrorResponse{Severity: "ERROR", Code: "0A000"})
			default:
				continue
			}
			server.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
		}
	})
	return "postgres://shop@" + address + "/shop?sslmode=disable"
}

// serviceBus returns a namespace that leads to an AMQP server. That server takes any token, so the
// namespace looks for one in what the client sends.
func (c *mockCloud) serviceBus(t *testing.T, amqp string) string {
	t.Helper()
	config := &tls.Config{Certificates: []tls.Certificate{c.certificate}}
	return acceptEach(t, c.namespace, func(conn net.Conn) { relay(&tokenReader{Conn: tls.Server(conn, config), cloud: c}, amqp) })
}

// tokenReader records the use of the first token that a client sends.
type tokenReader struct {
	net.Conn
	cloud    *mockCloud
	read     []byte
	admitted bool
}

func (r *tokenReader) Read(p []byte) (int, error) {
	n, err := r.Conn.Read(p)
	if !r.admitted {
		r.read = append(r.read, p[:n]...)
		r.admitted = r.cloud.admit(string(cloudToken.Find(r.read)))
	}
	return n, err
}
