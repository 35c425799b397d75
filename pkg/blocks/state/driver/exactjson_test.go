package driver_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

func TestDecodable(t *testing.T) {
	nested := func(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }
	for _, tt := range []struct {
		decodable, exact bool
		texts            []string
	}{
		{true, true, []string{`null`, `-0.0`, `1.10`, `100`, `1E2`, `0.000000001`, `3.141592653589793`, `9007199254740992`, `{"é":["\ud83d\ude80"]}`, nested(90)}},
		{true, false, []string{`9007199254740993`, `[1,0.12345678901234567890]`, `1e-999`, `"\ud83d"`, "{\"\xff\":1}"}},
		{false, false, []string{``, `{`, `1 2`, `1e999`, `{"\u0000":1}`, nested(91)}},
	} {
		for _, text := range tt.texts {
			decodable, exact := driver.DecodableJSON([]byte(text))
			assert.Equal(t, tt.decodable, decodable, text)
			assert.Equal(t, tt.exact, exact, text)
		}
	}
}
