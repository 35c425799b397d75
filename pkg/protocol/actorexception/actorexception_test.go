package actorexception_test

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/actorexception"
)

// exception returns binary XML around the record of a message. test/dotnet has the real serializer.
func exception(message string) string {
	return "\x40\x18ActorInvokeExceptionData\x08\x0aurn:actors\x40\x07Message" + message + "\x40\x04Type\x99\x10System.Exception\x01"
}

var bodies = map[string]struct{ body, want string }{
	"a short message":         {exception("\x99\x0cout of stock"), "System.Exception: out of stock"},
	"a long message":          {exception("\x9a\x2c\x01" + strings.Repeat("a", 300) + "\x01"), "System.Exception: " + strings.Repeat("a", 300)},
	"UTF-16":                  {exception("\xb7\x04\x28\x57\xab\x5e"), "System.Exception: 在庫"},
	"no message":              {exception("\x01"), "System.Exception"},
	"a message with a record": {exception("\x99\x09\x40\x04Type\x99\x01X"), "System.Exception: @\x04Type\uFFFD\x01X"},
	"a wrong length":          {exception("\x9d\xff\xff\xff\xff"), "System.Exception"},
	"a truncated body":        {exception("")[:40], "an exception in a binary format (40 bytes): see the app's log"},
	"another binary format":   {"\xac\xed\x00", "an exception in a binary format (3 bytes): see the app's log"},
	"JSON":                    {`{"error":"out of stock"}`, `{"error":"out of stock"}`},
}

func TestText(t *testing.T) {
	for name, c := range bodies {
		assert.Equal(t, c.want, actorexception.Text([]byte(c.body)), name)
	}
}

func FuzzText(f *testing.F) {
	for _, c := range bodies {
		f.Add([]byte(c.body))
	}
	f.Fuzz(func(t *testing.T, body []byte) { assert.True(t, utf8.ValidString(actorexception.Text(body))) })
}
