package kafka

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-msk-iam-sasl-signer-go/signer"
	"github.com/dapr/components-contrib/common/aws"
	awsauth "github.com/dapr/components-contrib/common/aws/auth"
	"github.com/dapr/kit/logger"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
)

// tokenTimeout is how long AWS or an OIDC server may take to issue credentials.
const tokenTimeout = 30 * time.Second

// authentication returns the settings of TLS, or nil without it, and at most one SASL mechanism.
func authentication(ctx context.Context, s *settings, log logger.Logger) (*tls.Config, []sasl.Mechanism, error) {
	authType, err := s.authType(log)
	if err != nil {
		return nil, nil, err
	}
	secure, err := s.tls(x509.NewCertPool)
	if err != nil {
		return nil, nil, err
	}
	var mechanism sasl.Mechanism
	switch strings.ToLower(authType) {
	case "none":
	case "certificate":
		err = s.needs(authType, "caCert")
	case "mtls":
		secure.Certificates, err = s.clientCertificate()
	case "password":
		mechanism, err = s.password()
	case "oidc":
		mechanism, err = s.oidcWithSecret(log)
	case "oidc_private_key_jwt":
		mechanism, err = s.oidcWithKey(log)
	case "awsiam":
		mechanism, err = s.awsIAM(ctx, log)
	default:
		err = fmt.Errorf("authType is %.40q: use none, certificate, password, mtls, oidc, oidc_private_key_jwt or awsiam", authType)
	}
	// Any other spelling of none keeps TLS, as in the component library.
	if s.DisableTLS || authType == "none" {
		secure = nil
	}
	if err != nil || mechanism == nil {
		return secure, nil, err
	}
	return secure, []sasl.Mechanism{mechanism}, nil
}

// authType returns that setting, or the type that the deprecated authRequired stands for.
func (s *settings) authType(log logger.Logger) (string, error) {
	deprecated := broker.Setting(s.given, "authRequired")
	if s.AuthType != "" || deprecated == "" {
		return s.AuthType, nil
	}
	log.Warn("authRequired is deprecated: use authType")
	switch required, err := strconv.ParseBool(deprecated); {
	case err != nil:
		return "", fmt.Errorf("authRequired is %.40q: replace it with authType", deprecated)
	case !required:
		return "none", nil
	case s.SASLPassword != "":
		return "password", nil
	}
	return "mtls", nil
}

// needs returns an error if one of the settings is missing.
func (s *settings) needs(authType string, names ...string) error {
	for _, name := range names {
		if broker.Setting(s.given, name) == "" {
			return fmt.Errorf("authType %s needs the setting %s", authType, name)
		}
	}
	return nil
}

// tls returns how to verify a server. If there is a caCert, it joins the pool that trusted returns.
func (s *settings) tls(trusted func() *x509.CertPool) (*tls.Config, error) {
	secure := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: s.SkipVerify} //nolint:gosec // the user has asked for it
	if s.CACert == "" {
		return secure, nil
	}
	secure.RootCAs = trusted()
	if !secure.RootCAs.AppendCertsFromPEM([]byte(s.CACert)) {
		return nil, errors.New("caCert must be a certificate as PEM text")
	}
	return secure, nil
}

func (s *settings) clientCertificate() ([]tls.Certificate, error) {
	if s.DisableTLS {
		return nil, errors.New("authType mtls needs TLS: remove disableTls")
	}
	if err := s.needs("mtls", "clientCert", "clientKey"); err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair([]byte(s.ClientCert), []byte(s.ClientKey))
	if err != nil {
		return nil, fmt.Errorf("clientCert and clientKey must be a certificate and its key as PEM text: %w", err)
	}
	return []tls.Certificate{pair}, nil
}

func (s *settings) password() (sasl.Mechanism, error) {
	if err := s.needs("password", "saslUsername", "saslPassword"); err != nil {
		return nil, err
	}
	switch s.SASLMechanism {
	case "SHA-256":
		return scram.Auth{User: s.SASLUsername, Pass: s.SASLPassword}.AsSha256Mechanism(), nil
	case "SHA-512":
		return scram.Auth{User: s.SASLUsername, Pass: s.SASLPassword}.AsSha512Mechanism(), nil
	}
	return plain.Auth{User: s.SASLUsername, Pass: s.SASLPassword}.AsMechanism(), nil
}

// awsIAM signs a token of Amazon MSK for each connection.
func (s *settings) awsIAM(ctx context.Context, log logger.Logger) (sasl.Mechanism, error) {
	either := func(name, older string) string { return cmp.Or(s.given[name], s.given[older]) }
	options := awsauth.Options{
		Logger: log, Properties: s.given, Region: either("region", "awsRegion"),
		AccessKey: either("accessKey", "awsAccessKey"), SecretKey: either("secretKey", "awsSecretKey"), SessionToken: either("sessionToken", "awsSessionToken"),
		AssumeRoleArn: either("assumeRoleArn", "awsIamRoleArn"), AssumeRoleSessionName: cmp.Or(either("sessionName", "awsStsSessionName"), "DaprDefaultSession"),
		TrustAnchorArn: s.given["trustAnchorArn"], TrustProfileArn: s.given["trustProfileArn"],
	}
	if options.Region == "" {
		return nil, errors.New("authType awsiam needs the setting region")
	}
	if err := dryrun.Stop(ctx); err != nil {
		return nil, err
	}
	account, err := aws.NewConfig(ctx, options)
	if err != nil {
		return nil, fmt.Errorf("authType awsiam: %w", err)
	}
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
		defer cancel()
		token, _, err := signer.GenerateAuthTokenFromCredentialsProvider(ctx, account.Region, account.Credentials)
		if err != nil {
			return oauth.Auth{}, fmt.Errorf("sign a token with the credentials of AWS: %w", err)
		}
		return oauth.Auth{Token: token}, nil
	}), nil
}
