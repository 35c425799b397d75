package sentry

import (
	"context"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	sentryv1 "github.com/dapr/dapr/pkg/proto/sentry/v1"
	kitpem "github.com/dapr/kit/crypto/pem"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/rotation"
)

const patience = time.Minute

// running is a started sentry.
type running struct {
	t      *testing.T
	out    *lockedbuffer.Buffer
	ended  chan error
	cancel context.CancelFunc
}

// start runs the service on free ports.
func start(t *testing.T, env map[string]string, connect connector, args ...string) *running {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	r := &running{t: t, out: &lockedbuffer.Buffer{}, ended: make(chan error, 1), cancel: cancel}
	args = append([]string{
		"--port=0", "--listen-address=127.0.0.1", "--healthz-port=0", "--healthz-listen-address=127.0.0.1",
		"--metrics-port=0", "--metrics-listen-address=127.0.0.1", "--oidc-server-listen-port=0", "--oidc-server-listen-address=127.0.0.1",
	}, args...)
	go func() { r.ended <- run(ctx, args, lookup(env), r.out, r.out, connect) }()
	t.Cleanup(func() { require.NoError(t, r.stop()) })
	return r
}

// standalone starts sentry in standalone mode, with its files in dir.
func standalone(t *testing.T, dir string, args ...string) *running {
	t.Helper()
	return start(t, nil, nil, append([]string{"--issuer-credentials", dir}, args...)...)
}

func (r *running) stop() error {
	r.cancel()
	err := <-r.ended
	r.ended <- err
	return err
}

// find waits for a log line that matches, and returns the first group of the pattern.
func (r *running) find(pattern string) string {
	r.t.Helper()
	var found string
	require.Eventually(r.t, func() bool {
		select {
		case err := <-r.ended:
			r.ended <- err
			require.NoError(r.t, err, r.out.String())
		default:
		}
		m := regexp.MustCompile(pattern).FindStringSubmatch(r.out.String())
		if m != nil {
			found = m[1]
		}
		return m != nil
	}, patience, 5*time.Millisecond, "no line like %s", pattern)
	return found
}

func (r *running) address() string { return r.find(`dapr-sentry is listening on ([\d.:]+)`) }

func (r *running) get(pattern, path string) (int, string) {
	r.t.Helper()
	res, err := http.Get("http://" + r.find(pattern) + path)
	require.NoError(r.t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	require.NoError(r.t, err)
	return res.StatusCode, string(body)
}

func (r *running) metrics() string {
	_, text := r.get(`metrics server started on ([\d.:]+)/`, "/")
	return text
}

func (r *running) ready() {
	r.t.Helper()
	require.Eventually(r.t, func() bool {
		code, _ := r.get(`healthz server is listening on ([\d.:]+)`, "/healthz")
		return code == http.StatusOK
	}, patience, 5*time.Millisecond)
}

func lookup(env map[string]string) service.LookupEnv {
	return func(name string) (string, bool) {
		v, ok := env[name]
		return v, ok
	}
}

func read(t *testing.T, dir, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, name))
	require.NoError(t, err)
	return data
}

var self = security.ID{TrustDomain: "localhost", Namespace: "default", AppID: security.Sentry}

func appID(name string) security.ID {
	return security.ID{TrustDomain: security.DefaultTrustDomain, Namespace: "default", AppID: name}
}

// identity requests a certificate for the id and renews it until the test ends.
func identity(t *testing.T, address string, id security.ID, anchors *security.Anchors, change func(*security.Options)) *security.Provider {
	t.Helper()
	o := security.Options{ID: id, Sentry: self, SentryAddress: address, Anchors: anchors, Log: telemetry.Discard()}
	if change != nil {
		change(&o)
	}
	p, err := security.NewProvider(o)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-done)
	})
	select {
	case <-p.Ready():
	case <-time.After(patience):
		require.Fail(t, "no certificate")
	}
	return p
}

func anchorsOf(t *testing.T, dir string) *security.Anchors {
	t.Helper()
	a, err := security.NewAnchors(read(t, dir, authority.AnchorsKey))
	require.NoError(t, err)
	return a
}

// serve starts a gRPC server that responds to health checks with the caller's id.
func serve(t *testing.T, p *security.Provider) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := grpc.NewServer(grpc.Creds(p.ServerCredentials()), grpc.UnaryInterceptor(
		func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			id, ok := security.PeerID(ctx)
			if !ok || !strings.HasPrefix(id.AppID, "caller") {
				return nil, status.Errorf(codes.PermissionDenied, "called by %v", id)
			}
			return next(ctx, req)
		}))
	healthv1.RegisterHealthServer(s, health.NewServer())
	go func() { _ = s.Serve(l) }()
	t.Cleanup(s.Stop)
	return l.Addr().String()
}

// call makes one call on a new connection.
func call(t *testing.T, address string, creds credentials.TransportCredentials) error {
	t.Helper()
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(creds))
	require.NoError(t, err)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	_, err = healthv1.NewHealthClient(conn).Check(ctx, &healthv1.HealthCheckRequest{})
	return err
}

func TestCertificatesOnOneMachine(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "certs")
	r := standalone(t, dir)
	address := r.address()
	r.ready()

	caller := identity(t, address, appID("caller"), anchorsOf(t, dir), nil)
	server := identity(t, address, appID("server"), anchorsOf(t, dir), nil)
	require.Equal(t, appID("caller"), caller.ID())
	at := serve(t, server)

	require.NoError(t, call(t, at, caller.ClientCredentials(security.App("default", "server"))))
	require.NoError(t, call(t, at, caller.ClientCredentials(security.Exactly(appID("server")))))

	other := appID("server")
	other.TrustDomain = "elsewhere"
	for name, expect := range map[string]security.Expect{
		"another app":       security.App("default", "other"),
		"another namespace": security.App("prod", "server"),
		"another domain":    security.Exactly(other),
	} {
		err := call(t, at, caller.ClientCredentials(expect))
		require.Equal(t, codes.Unavailable, status.Code(err), name)
		require.ErrorContains(t, err, "the server's identity is spiffe://public/ns/default/server, want", name)
	}
	require.Equal(t, codes.PermissionDenied, status.Code(call(t, at, server.ClientCredentials(security.App("default", "server")))), "the server sees who calls")
	require.Error(t, call(t, at, insecure.NewCredentials()), "plain text is refused")

	// Both sides reject certificates of another authority.
	elsewhere := filepath.Join(t.TempDir(), "certs")
	foreign := standalone(t, elsewhere)
	stranger := identity(t, foreign.address(), appID("caller"), anchorsOf(t, elsewhere), nil)
	require.ErrorContains(t, call(t, at, stranger.ClientCredentials(security.App("default", "server"))), "certificate signed by unknown authority")
	strangerAt := serve(t, identity(t, foreign.address(), appID("server"), anchorsOf(t, elsewhere), nil))
	require.ErrorContains(t, call(t, strangerAt, caller.ClientCredentials(security.App("default", "server"))), "certificate signed by unknown authority")

	require.Regexp(t, `dapr_sentry_cert_sign_success_total [2-9]`, r.metrics()) // a slow request is repeated
	require.Contains(t, r.metrics(), "dapr_sentry_issuercert_expiry_timestamp 2.")
	info, err := os.Stat(filepath.Join(dir, authority.SecretKey))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
}

func TestSidecarRejectsForeignSentry(t *testing.T) {
	dir, elsewhere := t.TempDir(), t.TempDir()
	standalone(t, dir).ready()
	impostor := standalone(t, elsewhere)
	p, err := security.NewProvider(security.Options{
		ID: appID("caller"), Sentry: self, SentryAddress: impostor.address(), Anchors: anchorsOf(t, dir), Log: telemetry.Discard(),
	})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	require.NoError(t, p.Run(ctx), "it tries on until the end")
	require.NotContains(t, impostor.metrics(), "dapr_sentry_cert_sign_request_received_total 1")
	select {
	case <-p.Ready():
		require.Fail(t, "a certificate of an impostor")
	default:
	}
}

func TestCertificateIsRenewedWithTimeLeft(t *testing.T) {
	t.Parallel()
	dir, config := t.TempDir(), filepath.Join(t.TempDir(), "config.yaml")
	require.NoError(t, os.WriteFile(config, []byte("spec: {mtls: {workloadCertTTL: 3s}}"), 0o600))
	p := identity(t, standalone(t, dir, "--config", config).address(), appID("caller"), anchorsOf(t, dir), nil)
	// A busy machine can delay one renewal, but not all of them.
	var last time.Time
	eventually.True(t, func() bool {
		svid, err := p.GetX509SVID()
		require.NoError(t, err)
		before := last
		last = svid.Certificates[0].NotAfter
		return last.After(before) && time.Now().Before(before)
	}, "a certificate is replaced before it expires")
}

// Certificates are renewed and the root is replaced, while calls continue on new and on old
// connections. No call may fail.
func TestRenewalAndRotationUnderLoad(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	// Short JWTs cause the renewals. A short certificate would expire while the test stalls.
	r := standalone(t, dir, "--jwt-enabled", "--jwt-signing-algorithm=ES256", "--jwt-ttl=3s")
	address := r.address()
	before := read(t, dir, authority.AnchorsKey)

	// One client has the root in its environment, like a sidecar, and the other in a file, like
	// the control plane.
	caller := identity(t, address, appID("caller"), anchorsOf(t, dir), nil)
	file := filepath.Join(t.TempDir(), "ca.crt")
	require.NoError(t, os.WriteFile(file, before, 0o600))
	server := identity(t, address, appID("server"), security.AnchorsFromFile(file), nil)
	at, creds := serve(t, server), caller.ClientCredentials(security.App("default", "server"))
	kept, err := grpc.NewClient(at, grpc.WithTransportCredentials(creds))
	require.NoError(t, err)
	defer kept.Close()

	// callUntil ends with calls that begin after the condition has become true.
	callUntil := func(what string, condition func() bool) {
		t.Helper()
		eventually.True(t, func() bool {
			done := condition()
			require.NoError(t, call(t, at, creds), "on a new connection")
			_, err := healthv1.NewHealthClient(kept).Check(t.Context(), &healthv1.HealthCheckRequest{})
			require.NoError(t, err, "on an old connection")
			return done
		}, "%s", what)
	}
	// use gives sentry a bundle, and waits until both have a certificate with the whole chain of its issuer.
	use := func(b authority.Bundle) {
		t.Helper()
		require.NoError(t, fileStore{dir, testNames}.write(material{Bundle: b}))
		issuer, err := kitpem.DecodePEMCertificates(b.Issuer)
		require.NoError(t, err)
		has := func(p *security.Provider) bool {
			svid, err := p.GetX509SVID()
			return err == nil && slices.EqualFunc(svid.Certificates[1:], issuer, (*x509.Certificate).Equal)
		}
		callUntil("both have a certificate of the issuer", func() bool { return has(caller) && has(server) })
	}
	callUntil("calls work", func() bool { return true })

	bundle := authority.Bundle{Anchors: before, Issuer: read(t, dir, authority.IssuerKey), Key: read(t, dir, authority.SecretKey)}
	next, err := rotation.Rotate(bundle, authority.Options{ID: self, Now: time.Now()})
	require.NoError(t, err)
	use(next)
	require.Len(t, caller.Anchors().Certificates(), 2, "it has learned the new root")
	callUntil("the change is counted", func() bool { // twice, if sentry reads between two of the files
		return regexp.MustCompile(`dapr_sentry_issuercert_changed_total [12]`).MatchString(r.metrics())
	})

	// All certificates lead to the new root, so the old one can be removed.
	last, err := rotation.Prune(next, time.Now())
	require.NoError(t, err)
	use(last)
	callUntil("the old root is gone", func() bool { return len(caller.Anchors().Certificates()) == 1 })
	require.NotEqual(t, string(before), string(caller.Anchors().PEM()))
}

var testNames = names{anchors: "ca.crt", issuer: "issuer.crt", key: "issuer.key", jwtKey: "jwt.key", jwks: "jwks.json"}

func TestARestartKeepsTheRoot(t *testing.T) {
	dir := t.TempDir()
	r := standalone(t, dir)
	r.ready()
	before := read(t, dir, authority.AnchorsKey)
	require.NoError(t, r.stop())
	standalone(t, dir).ready()
	require.Equal(t, before, read(t, dir, authority.AnchorsKey))
}

func TestTwoProcessesShareOneDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new", "folder")
	first, second := standalone(t, dir), standalone(t, dir)
	first.ready()
	second.ready()
	identity(t, first.address(), appID("caller"), anchorsOf(t, dir), nil)
	identity(t, second.address(), appID("caller"), anchorsOf(t, dir), nil)
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, entries, 3, "no lock is left behind")
}

// A process that reads the directory while another one writes the files waits for the last file.
func TestReadWhileAnotherProcessWrites(t *testing.T) {
	s := fileStore{dir: t.TempDir(), names: testNames}
	made, err := authority.New(authority.Options{ID: self, Now: time.Now()})
	require.NoError(t, err)
	release, err := filelock.Acquire(filepath.Join(s.dir, ".lock"))
	require.NoError(t, err)
	require.NoError(t, s.write(material{Bundle: authority.Bundle{Anchors: made.Anchors}}))
	read, loaded := make(chan struct{}, 2), make(chan error, 1)
	go func() {
		_, err := s.load(t.Context(), func(have material) (material, bool, error) {
			read <- struct{}{}
			return generator{now: time.Now}.complete(have)
		})
		loaded <- err
	}()
	<-read
	require.NoError(t, s.write(material{Bundle: made}))
	require.NoError(t, release())
	require.NoError(t, <-loaded)
}

func TestStartsThatFail(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, []byte("x"), 0o600))
	partial := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(partial, "ca.crt"), []byte("x"), 0o600))
	config := func(text string) string {
		path := filepath.Join(t.TempDir(), "c.yaml")
		require.NoError(t, os.WriteFile(path, []byte("apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: c}\nspec:\n  mtls: "+text+"\n"), 0o600))
		return path
	}
	for _, c := range []struct {
		name string
		args []string
		code int
		err  string
	}{
		{"mode", []string{"--mode=docker"}, 2, `--mode "docker": use standalone or kubernetes`},
		{"trust domain", []string{"--trust-domain=A B"}, 2, `--trust-domain: trust domain "A B": use lower-case letters`},
		{"file name", []string{"--issuer-key-filename=a/b"}, 2, `--issuer-key-filename "a/b" must be the name of a file`},
		{"algorithm", []string{"--jwt-enabled", "--jwt-signing-algorithm=RS265"}, 2, `unknown --jwt-signing-algorithm "RS265"; did you mean RS256?`},
		{"issuer lifetime", []string{"--issuer-ttl=1s"}, 2, `--issuer-ttl 1s must be at least 30s`},
		{"jwt lifetime", []string{"--jwt-enabled", "--jwt-ttl=0s"}, 2, `--jwt-ttl 0s must be above zero`},
		{"oidc without jwt", []string{"--oidc-enabled"}, 2, `--oidc-enabled needs --jwt-enabled`},
		{"one file of two", []string{"--jwt-enabled", "--oidc-enabled", "--oidc-server-tls-cert-file=x"}, 2, `or neither`},
		{"no configuration", []string{"--config", file + "x"}, 1, `--config: read configuration: open ` + file + "x"},
		{"lifetime", []string{"--config", config("{workloadCertTTL: -1s}")}, 1, `spec.mtls.workloadCertTTL -1s must be positive`},
		{"validator", []string{"--config", config("{tokenValidators: [{name: oauth}]}")}, 1, `spec.mtls.tokenValidators: unknown validator "oauth": use jwks or kubernetes`},
		{"keys without a source", []string{"--config", config("{tokenValidators: [{name: jwks}]}")}, 1, `token validator jwks: option source is missing`},
		{"keys with a typo", []string{"--config", config("{tokenValidators: [{name: jwks, options: {sorce: x}}]}")}, 1, `token validator jwks: unknown option "sorce"; did you mean source?`},
		{"keys that are none", []string{"--config", config("{tokenValidators: [{name: jwks, options: {source: x}}]}"), "--issuer-credentials", t.TempDir()}, 1, `token validator jwks: `},
		{"directory that is a file", []string{"--issuer-credentials", filepath.Join(file, "certs")}, 1, `--issuer-credentials`},
		{"half of a bundle", []string{"--issuer-credentials", partial}, 1, `directory ` + partial + `: issuer.crt is missing, but other parts exist`},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out lockedbuffer.Buffer
			args := append([]string{"--port=0", "--healthz-port=0", "--metrics-port=0", "--healthz-listen-address=127.0.0.1", "--metrics-listen-address=127.0.0.1"}, c.args...)
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			err := run(ctx, args, lookup(nil), &out, &out, nil)
			require.ErrorContains(t, err, c.err)
			require.Equal(t, c.code, service.ExitCode(err))
			require.Contains(t, strings.ReplaceAll(out.String(), `\"`, `"`), err.Error())
		})
	}
}

// Without a token validator, sentry signs every request.
func TestLoopbackWithoutValidators(t *testing.T) {
	r := standalone(t, t.TempDir(), "--listen-address=")
	require.Regexp(t, `^127\.0\.0\.1:`, r.find(`dapr-sentry is listening on ([^" ]+)`))
	require.Contains(t, r.out.String(), "any process that can connect to 127.0.0.1 gets a certificate for any app")
}

func TestInvalidRequests(t *testing.T) {
	dir := t.TempDir()
	r := standalone(t, dir)
	conn, err := grpc.NewClient(r.address(), grpc.WithTransportCredentials(credentials.NewTLS(anonymous(t, dir))))
	require.NoError(t, err)
	defer conn.Close()
	ca := sentryv1.NewCAClient(conn)
	good := csr(t)
	for _, c := range []struct {
		name string
		req  *sentryv1.SignCertificateRequest
		code codes.Code
		err  string
	}{
		{"no CSR", &sentryv1.SignCertificateRequest{Id: "a", Namespace: "n"}, codes.PermissionDenied, "CSR is required"},
		{"no namespace", &sentryv1.SignCertificateRequest{Id: "a", CertificateSigningRequest: good}, codes.PermissionDenied, "namespace is required"},
		{"neither CSR nor validator", &sentryv1.SignCertificateRequest{TokenValidator: sentryv1.SignCertificateRequest_JWKS}, codes.InvalidArgument, "token_validator JWKS is not enabled"},
		{"too many audiences", &sentryv1.SignCertificateRequest{Id: "a", Namespace: "n", CertificateSigningRequest: good, JwtAudiences: make([]string, 5000)}, codes.InvalidArgument, "jwt_audiences: there are 5000: request at most 50"},
		{"an empty audience", &sentryv1.SignCertificateRequest{Id: "a", Namespace: "n", CertificateSigningRequest: good, JwtAudiences: []string{"b", ""}}, codes.InvalidArgument, "jwt_audiences: one is empty"},
		{"a CSR that is none", &sentryv1.SignCertificateRequest{Id: "a", Namespace: "n", CertificateSigningRequest: []byte("-----BEGIN X-----\nAAAA\n-----END X-----\n")}, codes.InvalidArgument, "invalid certificate signing request"},
		{"a validator that is not in use", &sentryv1.SignCertificateRequest{Id: "a", Namespace: "n", CertificateSigningRequest: good, TokenValidator: sentryv1.SignCertificateRequest_KUBERNETES}, codes.InvalidArgument, "token_validator KUBERNETES is not enabled: use INSECURE"},
		{"a long id", &sentryv1.SignCertificateRequest{Id: strings.Repeat("a", 65), Namespace: "n", CertificateSigningRequest: good}, codes.PermissionDenied, "app ID must be 64 characters or less"},
		{"no id", &sentryv1.SignCertificateRequest{Namespace: "n", CertificateSigningRequest: good}, codes.PermissionDenied, "the app id is missing"},
		{"an id that climbs", &sentryv1.SignCertificateRequest{Id: "..", Namespace: "n", CertificateSigningRequest: good}, codes.PermissionDenied, `app id ".."`},
		{"an id with a slash", &sentryv1.SignCertificateRequest{Id: "a/b", Namespace: "n", CertificateSigningRequest: good}, codes.PermissionDenied, `app id "a/b"`},
	} {
		_, err := ca.SignCertificate(t.Context(), c.req)
		require.Equal(t, c.code, status.Code(err), c.name)
		require.ErrorContains(t, err, c.err, c.name)
	}
	require.Contains(t, r.metrics(), `dapr_sentry_cert_sign_failure_total{reason="req_id_validation"} 3`)
	require.Contains(t, r.metrics(), "dapr_sentry_cert_sign_request_received_total 11")
}
