package secrettext_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

func TestNames(t *testing.T) {
	inText := regexp.MustCompile(`(?i)` + secrettext.NameInText + `$`)
	compoundInText := regexp.MustCompile(`(?i)` + secrettext.CompoundNameInText + `$`)
	for _, tt := range []struct {
		kind             secrettext.NameKind
		mentions, inText bool
		names            string
	}{
		{secrettext.SingleName, true, true, "password redisPassword passwd passphrase pass_phrase pwd DB_PWD DB_PASS secret client_secret token X-Auth-Token jwt azureCertificate"},
		{secrettext.SingleName, true, true, "apiKey api-key api.key accessKey AccountKey private_key masterKey secretKey encryptionKey oldEncryptionKeys signingKey seedKey SSH_KEY Ocp-Apim-Subscription-Key"},
		{secrettext.CompoundName, true, false, "credential credentials Authorization Set-Cookie connectionString DB_CONNECTION_STRING"},
		{secrettext.AmbiguousName, false, true, "signature X-Amz-Signature sig"},
		{secrettext.AmbiguousName, false, false, "key STRIPE_KEY partitionKey auth session session_id"},
		{secrettext.NoSecretName, true, false, "max_tokens tokenURL passwordHash secretStore cookies"},
		{secrettext.NoSecretName, false, false, "name keyPrefix author bypass passenger pwdLength secretary design DESKTOP_SESSION GDMSESSION"},
	} {
		for name := range strings.FieldsSeq(tt.names) {
			assert.Equal(t, tt.kind, secrettext.NameKindOf(name), name)
			assert.Equal(t, tt.mentions, secrettext.MentionsName(name), name)
			assert.Equal(t, tt.inText, inText.MatchString(name), name)
			assert.Equal(t, tt.kind == secrettext.CompoundName, compoundInText.MatchString(name), name)
		}
	}
}

func TestSentencesHaveNoName(t *testing.T) {
	inProse := regexp.MustCompile(`(?i)` + secrettext.NameInProse + `$`)
	for text, want := range map[string]bool{
		"password": true, "API key": true, "signing_key": true, "client_secret": true, "x-jwt": true, "'token'": true,
		"invalid token": false, "read the secret": false, "parse the private key": false, "max_tokens": false,
	} {
		assert.Equal(t, want, inProse.MatchString(text), text)
	}
}
