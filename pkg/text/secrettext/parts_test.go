package secrettext_test

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPartsOfPasswords(t *testing.T) {
	for _, tt := range []struct{ name, value, text, want string }{
		{"password", "correct horse battery", "parse `password=xxxxx horse battery host=db`", "parse `password=xxxxx *** host=db`"},
		{"password", "correct horse battery", `missing "=" after "horse"`, `missing "=" after "***"`},
		{"password", "p@ss", "lookup ss@db: no such host", "lookup ***@db: no such host"},
		{"password", "One@Two", "lookup two.", "lookup ***."},
		{"password", "a<b> c/d", `{"p":"a\u003cb\u003e c/d"} in x:a%3Cb%3E%20c%2Fd@db`, `{"p":"***"} in x:***@db`},
		{"apiKey", "sk-abcdefghijklmnopqrstuvwxyz", "wrong key sk-abcdefghijk...", "wrong key ***..."},
		{"connectionString", "host=db password=one two three user=shop", `shop at db: "two three"`, `shop at db: "***"`},
		{"connectionString", `host=db password='it\'s mine' user=shop`, "db refuses it's mine", "db refuses ***"},
		{"connectionString", "Server=db;Password=one;two;User Id=shop", "keyword two of shop", "keyword *** of shop"},
		{"connectionString", "Server=db;Pwd={one}};two}", "db refuses one};two", "db refuses ***"},
		{"connectionString", "root:one/two@db:3306/shop", "no database two in shop", "no database *** in shop"},
		{"stored", "postgres://shop:123/abc@db/orders", `database "abc@db/orders" at shop:123`, `database "***@db/orders" at shop:***`},
		{"url", "redis://db?password=one+two&db=1", "AUTH one two", "AUTH ***"},
	} {
		assert.Equal(t, tt.want, hiderOf(tt.name, tt.value).Text(tt.text), tt.value)
	}
}

func TestErrorsOfTheURLParser(t *testing.T) {
	for _, password := range []string{"Xq/Zj", "Xq#Zj", "Xq?Zj", "Xq Zj", "Xq%Zj1", `Xq"Zj`, "Xq@Zj/Xq Zj%"} {
		address := "amqp://shop:" + password + "@mq:5672/orders"
		_, err := url.Parse(address)
		if err == nil {
			continue
		}
		text := hiderOf("connectionString", address).Err(err).Error()
		assert.NotRegexp(t, "Xq|Zj", text)
		require.Contains(t, text, "amqp://shop:***")
	}
}

func TestWhatIsNoPartStaysReadable(t *testing.T) {
	for _, tt := range []struct{ name, value, text string }{
		{"password", "my-redis-password", "redis: wrong password"},
		{"password", "it is mine", "it failed, and is closed"},
		{"stored", "host=db1 user=shop password=hunter2 dbname=orders", "shop cannot open orders at db1"},
		{"natsURL", "nats://a:one1@left,nats://a:two2@right", "nats: left and right are down"},
		{"url", "http://host:80/users/a@example.com", "no users"},
		{"connectionString", "cache:6380,password=hunter2,ssl=True", "ssl failed at cache"},
		{"privateKey", "-----BEGIN PRIVATE KEY-----\nabc\n-----END PRIVATE KEY-----", "found no PRIVATE KEY"},
	} {
		assert.Equal(t, tt.text, hiderOf(tt.name, tt.value).Text(tt.text), tt.value)
	}
}
