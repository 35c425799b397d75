package sentry

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	sentryv1 "github.com/dapr/dapr/pkg/proto/sentry/v1"
	"github.com/dapr/kit/crypto/pem"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// clockTolerance is the accepted difference between the clocks of the token's issuer and sentry.
const clockTolerance = time.Minute

const (
	// jwksRefresh is how often the keys are fetched, by default.
	jwksRefresh = 10 * time.Minute
	// jwksRetry is how long to wait after a failed request.
	jwksRetry = 10 * time.Second
	// jwksTimeout limits one request, by default.
	jwksTimeout = 30 * time.Second
	// jwksMaxBytes limits the size of the key set.
	jwksMaxBytes = 1 << 20
)

// jwks validates tokens that an external issuer has signed. The subject must be the caller's
// SPIFFE id and the audience that of this certificate authority.
type jwks struct {
	o    jwksOptions
	self security.ID
	log  *slog.Logger
	// keys is nil until the first keys are loaded.
	keys atomic.Pointer[[]jose.JSONWebKey]
	// tried is closed after the first attempt to load the keys.
	tried    chan struct{}
	firstTry sync.Once
}

// jwksOptions are the options of the validator "jwks" in the Configuration.
type jwksOptions struct {
	// source is a URL, the path of a file, or the key set itself.
	source, caCertificate              string
	minRefreshInterval, requestTimeout time.Duration // 0: the default
}

func readJWKSOptions(options map[string]any) (o jwksOptions, err error) {
	known := []string{"source", "caCertificate", "minRefreshInterval", "requestTimeout"}
	for name, value := range options {
		text, isText := value.(string)
		switch {
		case name == "source" && !isText:
			data, err := json.Marshal(value) // the key set written as YAML
			if err != nil {
				return o, fmt.Errorf("token validator jwks: option source: %w", err)
			}
			o.source = string(data)
		case !isText:
			return o, fmt.Errorf("token validator jwks: option %s must be a string, not %v", name, value)
		case name == "source":
			o.source = text
		case name == "caCertificate":
			o.caCertificate = text
		case name == "minRefreshInterval":
			o.minRefreshInterval, err = schedule.ParseDuration(text)
		case name == "requestTimeout":
			o.requestTimeout, err = schedule.ParseDuration(text)
		default:
			if n := nearest.Name(name, known); n != "" {
				return o, fmt.Errorf("token validator jwks: unknown option %q; did you mean %s?", name, n)
			}
			return o, fmt.Errorf("token validator jwks: unknown option %q", name)
		}
		if err != nil {
			return o, fmt.Errorf("token validator jwks: option %s %q is not a duration such as 10m", name, text)
		}
	}
	if o.source == "" {
		return o, fmt.Errorf("token validator jwks: option source is missing: set it to a URL, the path of a file or a key set")
	}
	return o, nil
}

func newJWKS(o jwksOptions, self security.ID, log *slog.Logger) *jwks {
	if o.minRefreshInterval <= 0 {
		o.minRefreshInterval = jwksRefresh
	}
	if o.requestTimeout <= 0 {
		o.requestTimeout = jwksTimeout
	}
	return &jwks{o: o, self: self, log: log, tried: make(chan struct{})}
}

// run loads the keys and keeps them up to date. An invalid file or key set ends the process; a
// server that is down does not.
func (v *jwks) run(ctx context.Context) error {
	source := v.o.source
	if strings.HasPrefix(source, "https://") || strings.HasPrefix(source, "http://") {
		v.keepFetching(ctx)
		return nil
	}
	var err error
	if info, statErr := os.Stat(source); statErr == nil && info.Mode().IsRegular() {
		err = v.keepReading(ctx)
	} else if err = v.use(decoded(source)); err == nil {
		<-ctx.Done()
	} else {
		err = fmt.Errorf("option source is not a URL, the path of a file or a key set: %w", err)
	}
	if err != nil {
		return fmt.Errorf("token validator jwks: %w", err)
	}
	return nil
}

// decoded returns the key set in the option source, which may be encoded as base64.
func decoded(source string) []byte {
	if data, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(strings.TrimSpace(source), "=")); err == nil {
		return data
	}
	return []byte(source)
}

// use replaces the keys.
func (v *jwks) use(data []byte) error {
	set, err := parseKeySet(data)
	if err != nil {
		return err
	}
	keys := set.publicKeys()
	if len(keys) == 0 {
		return errors.New("it has no key for signatures")
	}
	v.keys.Store(&keys)
	v.firstTry.Do(func() { close(v.tried) })
	return nil
}

// keepReading reads the file now and after every change.
func (v *jwks) keepReading(ctx context.Context) error {
	read := func() error {
		data, err := textfile.Read(v.o.source)
		if err != nil {
			return err
		}
		if err := v.use(data); err != nil {
			return fmt.Errorf("%s is not a JSON web key set: %w", v.o.source, err)
		}
		return nil
	}
	if err := read(); err != nil {
		return err
	}
	return resource.Disk{Configurations: []string{v.o.source}}.Watch(ctx, func() {
		if err := read(); err != nil {
			v.log.Error("reloading the keys of tokens failed; the previous ones stay in use: " + err.Error())
		}
	})
}

// keepFetching fetches the keys regularly. While the server is down, the last ones are used.
func (v *jwks) keepFetching(ctx context.Context) {
	if strings.HasPrefix(v.o.source, "http://") {
		v.log.Warn("the keys of tokens are fetched over plain HTTP: an attacker in the network can replace them")
	}
	for {
		pause := v.o.minRefreshInterval
		if err := v.fetch(ctx); err != nil && ctx.Err() == nil {
			v.log.Error("fetching the keys of tokens failed; retrying: " + err.Error())
			pause = min(pause, jwksRetry)
		}
		v.firstTry.Do(func() { close(v.tried) })
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
}

func (v *jwks) fetch(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, v.o.requestTimeout)
	defer cancel()
	transport := &http.Transport{TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12}, DisableKeepAlives: true}
	if v.o.caCertificate != "" {
		roots, err := pem.GetPEM(v.o.caCertificate)
		if err != nil {
			return fmt.Errorf("option caCertificate: %w", err)
		}
		transport.TLSClientConfig.RootCAs = x509.NewCertPool()
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(roots) {
			return errors.New("option caCertificate contains no PEM certificate")
		}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, v.o.source, nil)
	if err != nil {
		return err
	}
	resp, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s responded with %s", req.URL.Redacted(), resp.Status)
	}
	data, err := io.ReadAll(http.MaxBytesReader(nil, resp.Body, jwksMaxBytes))
	if err != nil {
		return err
	}
	if err := v.use(data); err != nil {
		return fmt.Errorf("the response of %s is not a JSON web key set: %w", req.URL.Redacted(), err)
	}
	return nil
}

func (v *jwks) validate(ctx context.Context, req *sentryv1.SignCertificateRequest) (security.ID, error) {
	if req.GetToken() == "" {
		return security.ID{}, errNoToken
	}
	id, err := claimed(req)
	if err != nil {
		return security.ID{}, err
	}
	select {
	case <-v.tried:
	case <-ctx.Done():
	}
	keys := v.keys.Load()
	if keys == nil {
		return security.ID{}, status.Error(codes.Unavailable, "the keys of tokens are not loaded yet")
	}
	claims, err := verify(req.GetToken(), *keys)
	if err != nil {
		return security.ID{}, fmt.Errorf("token validation failed: could not verify message signature: %w", err)
	}
	if err := claims.ValidateWithLeeway(jwt.Expected{AnyAudience: jwt.Audience{v.self.String()}, Time: time.Now()}, clockTolerance); err != nil {
		return security.ID{}, fmt.Errorf("token validation failed: claim %q: %w", claimOf(err), err)
	}
	if claims.Expiry == nil {
		return security.ID{}, errors.New(`token validation failed: claim "exp" is missing`)
	}
	if claims.Subject != id.String() {
		return security.ID{}, fmt.Errorf(`token validation failed: claim "sub" is %q, but the request is for %q`, claims.Subject, id)
	}
	return id, nil
}

// claimOf returns the name of the claim that an error is about.
func claimOf(err error) string {
	switch {
	case errors.Is(err, jwt.ErrInvalidAudience):
		return "aud"
	case errors.Is(err, jwt.ErrExpired):
		return "exp"
	case errors.Is(err, jwt.ErrIssuedInTheFuture):
		return "iat"
	}
	return "nbf"
}

// verify returns the claims of a token if one of the keys has signed it. Keys may have no
// algorithm and no id.
func verify(token string, keys []jose.JSONWebKey) (claims jwt.Claims, err error) {
	parsed, err := jwt.ParseSigned(token, slices.Collect(maps.Keys(jwtAlgorithms)))
	if err != nil {
		return claims, err
	}
	header := parsed.Headers[0]
	err = errors.New("no key has the id that the token names")
	for _, key := range keys {
		if header.KeyID != "" && key.KeyID != "" && header.KeyID != key.KeyID {
			continue
		}
		if key.Algorithm != "" && key.Algorithm != header.Algorithm {
			continue
		}
		if err = parsed.Claims(key.Key, &claims); err == nil {
			return claims, nil
		}
	}
	return jwt.Claims{}, err
}
