package secretname_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/text/secrettext/secretname"
)

func TestNames(t *testing.T) {
	inText := regexp.MustCompile(`(?i)` + secretname.InText + `$`)
	compoundInText := regexp.MustCompile(`(?i)` + secretname.CompoundInText + `$`)
	for _, tt := range []struct {
		kind             secretname.Kind
		mentions, inText bool
		names            string
	}{
		{secretname.Single, true, true, "password redisPassword passwd passphrase pass_phrase pwd DB_PWD DB_PASS secret client_secret token X-Auth-Token jwt azureCertificate"},
		{secretname.Single, true, true, "apiKey api-key api.key accessKey AccountKey private_key masterKey secretKey encryptionKey oldEncryptionKeys signingKey seedKey SSH_KEY Ocp-Apim-Subscription-Key"},
		{secretname.Compound, true, false, "credential credentials Authorization Set-Cookie connectionString DB_CONNECTION_STRING"},
		{secretname.Ambiguous, false, true, "signature X-Amz-Signature sig"},
		{secretname.Ambiguous, false, false, "key STRIPE_KEY partitionKey auth session session_id"},
		{secretname.None, true, false, "max_tokens tokenURL passwordHash secretStore cookies"},
		{secretname.None, false, false, "name keyPrefix author bypass passenger pwdLength secretary design DESKTOP_SESSION GDMSESSION"},
	} {
		for name := range strings.FieldsSeq(tt.names) {
			assert.Equal(t, tt.kind, secretname.KindOf(name), name)
			assert.Equal(t, tt.mentions, secretname.Mentions(name), name)
			assert.Equal(t, tt.inText, inText.MatchString(name), name)
			assert.Equal(t, tt.kind == secretname.Compound, compoundInText.MatchString(name), name)
		}
	}
}

func TestSentencesHaveNoName(t *testing.T) {
	inProse := regexp.MustCompile(`(?i)` + secretname.InProse + `$`)
	for text, want := range map[string]bool{
		"password": true, "API key": true, "signing_key": true, "client_secret": true, "x-jwt": true, "'token'": true,
		"invalid token": false, "read the secret": false, "parse the private key": false, "max_tokens": false,
	} {
		assert.Equal(t, want, inProse.MatchString(text), text)
	}
}
