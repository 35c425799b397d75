package secrettext_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

func TestMask(t *testing.T) {
	for text, want := range map[string]string{
		`dial postgres://shop:p@ss@db:5432/x: refused`:               `dial postgres://shop:***@db:5432/x: refused`,
		`redis://:1234@db and amqp://a:12x@b`:                        `redis://:***@db and amqp://a:***@b`,
		`parse "amqp://a:b/c@mq": invalid port ":b" after host`:      `parse "amqp://a:***@mq": invalid port ":***" after host`,
		`parse \"amqp://a:b c@mq\": invalid userinfo`:                `parse \"amqp://a:***@mq\": invalid userinfo`,
		`mongodb://a:cut…`:                                           `mongodb://a:***…`,
		`nats://abc@nats:4222`:                                       `nats://***@nats:4222`,
		`open root:a:b@tcp(db:3306)/x`:                               `open root:***@tcp(db:3306)/x`,
		`host=db password='a b' user=x`:                              `host=db password=*** user=x`,
		`Server=db;Pwd={a;b};AccountKey=YQ==;SharedAccessKey=x`:      `Server=db;Pwd=***;AccountKey=***;SharedAccessKey=***`,
		`Get "https://x/?api_key=a&sig=b": EOF`:                      `Get "https://x/?api_key=***&sig=***": EOF`,
		`{"clientSecret": "a\"b","msg":"{\"password\":\"c d\"} no"}`: `{"clientSecret": ***,"msg":"{\"password\":***} no"}`,
		`{Host:db Password:abc DB:0}`:                                `{Host:db Password:*** DB:0}`,
		`Authorization: Bearer abcdefghijklmnop.q`:                   `Authorization: Bearer ***`,
		`jwt=Bearer abcdefghijklmnop.q db_pass=a`:                    `jwt=*** db_pass=***`,
		`signing_key=a,password="b c" user=x`:                        `signing_key=*** user=x`,
		`jwt=a,header=Bearer abcdefghijklmnop.q`:                     `jwt=***`,
		`jwt='host=db password='a b''`:                               `jwt=***`,
		`jwt= password="a b"`:                                        `jwt= ***`,
		`{"cookie": "a=b; c=d"}`:                                     `{"cookie": ***}`,
	} {
		assert.Equal(t, want, secrettext.Mask(text))
	}
	for _, text := range []string{
		`Get "http://localhost:3500/users/a@example.com": EOF`, `read the secret: not found`, `secretStore=vault key=cart`,
		`password authentication failed for user "shop"`, `invalid token: expired`, `max_tokens=100`,
	} {
		assert.Equal(t, text, secrettext.Mask(text))
	}
}
