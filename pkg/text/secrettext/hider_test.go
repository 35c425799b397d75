package secrettext_test

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

func hiderOf(name, value string) *secrettext.Hider {
	return secrettext.NewHider(map[string]string{name: value}, map[string]string{"stored": "vault"})
}

func TestHiderText(t *testing.T) {
	for _, tt := range []struct{ name, value, text, want string }{
		{"stored", "db:5432\n", "dial db:5432: refused", "dial ***: refused"},
		{"redisPassword", "hunter2", "AUTH hunter2 failed, xhunter2x", "AUTH *** failed, x***x"},
		{"private_key", `a"b c`, `"a\"b c" in ?k=a%22b+c`, `"***" in ?k=***`},
		{"vaultToken", "ab-ab", "ab-ab-ab", "***"},
		{"clientKey", "-----BEGIN PRIVATE KEY-----\nabc", `bad "-----BEGIN PRIVATE KEY-----\nabc"`, `bad "***"`},
		{"url", "amqp://shop:p%40ss@mq", "shop at mq: p@ss or p%40ss", "shop at mq: *** or ***"},
		{"natsURL", "nats://a:one1@x,nats://a:two2@y", "one1 two2", "*** ***"},
		{"connectionString", "host=db1 password='a b,c'", "db1 refuses a b,c", "db1 refuses ***"},
		{"connectionString", "ApiKey=abc;Password=one two", "abc or one two", "*** or ***"},
		{"Authorization", "Custom abcdef", "Custom refuses Custom abcdef", "Custom refuses ***"},
		{"stored", "root:hunter2@tcp(db)/x", "wrong: hunter2", "wrong: ***"},
		{"password", "postgres", "state.postgresql refuses postgres", "state.postgresql refuses ***"},
		{"password", "1234", "port 51234 refuses 1234", "port 51234 refuses ***"},
	} {
		assert.Equal(t, tt.want, hiderOf(tt.name, tt.value).Text(tt.text), tt.name)
	}
	for name, value := range map[string]string{
		"redisHost": "db:6379", "partitionKey": "tenant", "keyPrefix": "name", "tls_client_key": "/etc/key.pem",
		"multipleKeyValuesPerSecret": "true", "tokenURL": "https://login/token", "connectionString": "file:data.db", "password": "ab",
	} {
		assert.Equal(t, value, hiderOf(name, value).Text(value), name)
	}
}

func TestHiderKeepsTheCause(t *testing.T) {
	failed := fmt.Errorf("send hunter2: %w", io.EOF)
	err := hiderOf("password", "hunter2").Err(failed)
	assert.EqualError(t, err, "send ***: EOF")
	assert.ErrorIs(t, err, io.EOF)
	assert.Same(t, failed, hiderOf("password", "other").Err(failed))
	assert.Same(t, failed, (*secrettext.Hider)(nil).Err(failed))
}

func TestHiderLog(t *testing.T) {
	var out strings.Builder
	log := hiderOf("password", "hunter2").Log(slog.New(slog.NewJSONHandler(&out, nil)))
	log.With("first", "hunter2").WithGroup("g").Warn("sent hunter2", "error", errors.New("hunter2 is wrong"), "attempt", 2)
	assert.Contains(t, out.String(), `"msg":"sent ***","first":"***","g":{"error":"*** is wrong","attempt":2}}`)
}

func FuzzHider(f *testing.F) {
	f.Add("postgres://a:b%40c@db,password='x y'")
	f.Add("\xff\x00é")
	f.Fuzz(func(t *testing.T, secret string) {
		if secret = strings.TrimSpace(secret); len(secret) > 2 {
			assert.Equal(t, "***", hiderOf("stored", secret).Text(secret))
		}
	})
}
