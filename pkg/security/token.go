package security

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"

	sentryv1 "github.com/dapr/dapr/pkg/proto/sentry/v1"

	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// Files with the service account token of a pod.
const (
	tokenFile       = "/var/run/secrets/dapr.io/sentrytoken/token"
	legacyTokenFile = "/var/run/secrets/kubernetes.io/serviceaccount/token"
)

// Token proves the identity in a certificate request. The zero value proves nothing, which the
// certificate authority accepts outside of Kubernetes.
type Token struct {
	// File contains the token. It is read for every request, because tokens are replaced.
	File string
	// Validator is how the certificate authority must check the token.
	Validator sentryv1.SignCertificateRequest_TokenValidator
}

// FindToken returns the token file in the environment variable DAPR_SENTRY_TOKEN_FILE or, in
// Kubernetes, the one that is mounted into the pod. Without any it returns the zero value.
func FindToken(lookupEnv func(string) (string, bool), kubernetes bool) (Token, error) {
	return findToken(lookupEnv, kubernetes, tokenFile, legacyTokenFile)
}

func findToken(lookupEnv func(string) (string, bool), kubernetes bool, mounted ...string) (Token, error) {
	validator := sentryv1.SignCertificateRequest_JWKS
	if kubernetes {
		validator = sentryv1.SignCertificateRequest_KUBERNETES
	}
	file, set := lookupEnv("DAPR_SENTRY_TOKEN_FILE")
	switch {
	case set && file == "":
		return Token{}, errors.New("environment variable DAPR_SENTRY_TOKEN_FILE is empty: set it to the path of a token, or remove it")
	case set:
		return Token{file, validator}, nil
	case !kubernetes:
		return Token{}, nil
	}
	for _, file := range mounted {
		if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
			return Token{file, validator}, nil
		}
	}
	return Token{}, nil // the certificate authority decides
}

func (t Token) read() (string, error) {
	if t.File == "" {
		return "", nil
	}
	data, err := textfile.Read(t.File)
	if err != nil {
		return "", fmt.Errorf("read the token for the certificate authority: %w", err)
	}
	if data = bytes.TrimSpace(data); len(data) == 0 {
		return "", fmt.Errorf("the token for the certificate authority in %s is empty", t.File)
	}
	return string(data), nil
}
