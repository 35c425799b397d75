package dashboard

import (
	"context"
	"errors"
	"io"
	"net/url"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/doctor"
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
	} {
		assert.Equal(t, want, mask(text))
	}
	for _, text := range []string{
		`Get "http://localhost:3500/users/a@example.com": EOF`, `read the secret: not found`, `secretStore=vault key=cart`,
		`password authentication failed for user "shop"`, `invalid token: expired`,
	} {
		assert.Equal(t, text, mask(text))
	}
}

func TestMessagesAreMasked(t *testing.T) {
	const message, masked = "open postgres://shop:swordfish@db", "open postgres://shop:***@db"
	failed := errors.New(message)
	s := newTestServer(t, Options{})
	s.source.Examine = func(context.Context) []doctor.Finding {
		return []doctor.Finding{{Level: doctor.Error, Found: message, Why: message, Fix: message}, {Level: doctor.Info, Found: message}}
	}
	for path, err := range map[string]error{"failed": failed, "incomplete": partly(failed), "notice": &notice{Title: "Empty", Text: message}} {
		load := func(context.Context, *request) (any, error) { return &findings{}, err }
		s.view(view{path: path, template: "overview", parts: []part{{name: "overview-doctor", load: load}}})
	}
	s.view(view{path: "panic", template: "overview", parts: []part{{name: "overview-doctor", load: func(context.Context, *request) (any, error) { panic(message) }}}})
	s.action("fail", func(*request) (plan, error) { return plan{}, failed })
	for path, form := range map[string]url.Values{"": nil, "failed": nil, "incomplete": nil, "notice": nil, "panic": nil, "fail": {}} {
		page := call(s, "/"+path+"?_wait=1", form).Body.String()
		assert.Contains(t, page, masked, path)
		assert.NotContains(t, page, "swordfish", path)
	}

	for search, want := range map[string][]logLine{
		"open":  {{Origin: "sidecar", Match: "open", After: masked[len("open"):]}},
		"sword": nil,
	} {
		f := &logFilter{search: regexp.MustCompile(search)}
		io.WriteString(f, "== DAPR == "+message+"\n")
		assert.Equal(t, want, f.take().Lines, search)
	}
}
