package redact_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/redact"
)

func TestNamesInText(t *testing.T) {
	for _, text := range []string{
		`{"pwd":"SECRET","subscriptionKey":"SECRET","passwordHash":"SECRET"}`,
		"signing_key: SECRET",
		"ssh_key=-----BEGIN RSA PRIVATE KEY-----\nSECRET\n-----END RSA PRIVATE KEY-----",
		"map[Authorization:[token SECRET]]",
	} {
		assert.NotContains(t, redact.Redactor{}.Text(text), "SECRET")
	}
	for _, text := range []string{`{"max_tokens":100,"key":"cart","sessionId":"7"}`, "parse the private key: bad format"} {
		assert.Equal(t, text, redact.Redactor{}.Text(text))
	}
}
