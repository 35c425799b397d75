package kafka

import (
	"cmp"
	"context"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/dapr/kit/crypto/pem"
	"github.com/dapr/kit/logger"
	"github.com/google/uuid"
	"github.com/lestrrat-go/jwx/v2/jwa"
	"github.com/lestrrat-go/jwx/v2/jws"
	"github.com/lestrrat-go/jwx/v2/jwt"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

func (s *settings) oidcWithSecret(log logger.Logger) (sasl.Mechanism, error) {
	if err := s.needs("oidc", "oidcTokenEndpoint", "oidcClientID", "oidcClientSecret"); err != nil {
		return nil, err
	}
	return s.oidc(log, func(request *clientcredentials.Config) error {
		request.ClientSecret = s.OIDCClientSecret
		return nil
	})
}

// oidcWithKey authenticates at the OIDC server with a signed assertion, as in RFC 7523.
func (s *settings) oidcWithKey(log logger.Logger) (sasl.Mechanism, error) {
	if err := s.needs("oidc_private_key_jwt", "oidcTokenEndpoint", "oidcClientID", "oidcClientAssertionCert", "oidcClientAssertionKey"); err != nil {
		return nil, err
	}
	parsed, err := pem.DecodePEMPrivateKey([]byte(s.OIDCClientAssertionKey))
	key, isRSA := parsed.(*rsa.PrivateKey)
	if err != nil || !isRSA {
		return nil, errors.New("oidcClientAssertionKey must be a private RSA key as PEM text")
	}
	return s.oidc(log, func(request *clientcredentials.Config) error {
		assertion, err := s.assertion(key)
		if err != nil {
			return fmt.Errorf("sign the client assertion: %w", err)
		}
		request.AuthStyle = oauth2.AuthStyleInParams
		request.EndpointParams = url.Values{
			"client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"}, "client_assertion": {string(assertion)},
		}
		for name, value := range map[string]string{"audience": s.OIDCAudience, "resource": s.OIDCResource} {
			if value != "" {
				request.EndpointParams.Set(name, value)
			}
		}
		return nil
	})
}

func (s *settings) assertion(key *rsa.PrivateKey) ([]byte, error) {
	now := time.Now()
	claims, err := jwt.NewBuilder().Issuer(s.OIDCClientID).Subject(s.OIDCClientID).Audience([]string{cmp.Or(s.OIDCAudience, s.OIDCTokenEndpoint)}).
		JwtID(uuid.NewString()).IssuedAt(now).NotBefore(now).Expiration(now.Add(time.Minute)).Build()
	if err != nil {
		return nil, err
	}
	claims.Options().Enable(jwt.FlattenAudience) // some servers refuse a list
	header := jws.NewHeaders()
	if s.OIDCKid != "" {
		if err := header.Set(jws.KeyIDKey, s.OIDCKid); err != nil {
			return nil, err
		}
	}
	return jwt.Sign(claims, jwt.WithKey(jwa.RS256, key, jws.WithProtectedHeaders(header)))
}

// oidc returns a mechanism whose connections share a token until it expires. identify adds the client's credentials to
// each request for a token.
func (s *settings) oidc(log logger.Logger, identify func(*clientcredentials.Config) error) (sasl.Mechanism, error) {
	scopes := splitList(s.OIDCScopes)
	if scopes == nil {
		log.Warn("oidcScopes is missing, so the token has the scope openid, and other services may accept it too")
		scopes = []string{"openid"}
	}
	var extensions map[string]string
	if err := json.Unmarshal([]byte(cmp.Or(s.OIDCExtensions, "{}")), &extensions); err != nil {
		return nil, errors.New("oidcExtensions must be a JSON object of strings")
	}
	secure, err := s.tls(systemCAs)
	if err != nil {
		return nil, err
	}
	client := &http.Client{Timeout: tokenTimeout, Transport: &http.Transport{TLSClientConfig: secure, DialContext: deadpeer.Dial, DisableKeepAlives: true}}
	var mu sync.Mutex
	var cached *oauth2.Token
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		mu.Lock()
		defer mu.Unlock()
		if !cached.Valid() || cached.Expiry.IsZero() { // a token without expires_in may have expired
			request := clientcredentials.Config{TokenURL: s.OIDCTokenEndpoint, ClientID: s.OIDCClientID, Scopes: scopes}
			if err := identify(&request); err != nil {
				return oauth.Auth{}, err
			}
			token, err := request.Token(context.WithValue(ctx, oauth2.HTTPClient, client))
			if err != nil {
				return oauth.Auth{}, fmt.Errorf("get a token from oidcTokenEndpoint: %w", err)
			}
			cached = token
		}
		return oauth.Auth{Token: cached.AccessToken, Extensions: extensions}, nil
	}), nil
}

// systemCAs returns the CAs of the system, if it has any. The OIDC server is often not signed by the brokers' CA.
func systemCAs() *x509.CertPool {
	if pool, err := x509.SystemCertPool(); err == nil {
		return pool
	}
	return x509.NewCertPool()
}
