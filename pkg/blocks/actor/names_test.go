package actor

import (
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func FuzzPathStaysBelowItsActor(f *testing.F) {
	for _, seed := range []string{"add", "..", "../../x", "a/../b", "a||b", "a?b", "ä b%2F", "\x00", ""} {
		f.Add(seed, "m")
		f.Add("id", seed)
	}
	f.Fuzz(func(t *testing.T, id, method string) {
		method, err := cleanMethod(method)
		if err != nil || checkActor(Ref{Type: "T", ID: id}) != nil {
			return
		}
		whole := "/actors/T/" + id + "/method/" + method
		require.Equal(t, whole, path.Clean(whole))
		require.Equal(t, id, strings.Split(whole, "/")[3])
	})
}

func TestBodyOfFiring(t *testing.T) {
	text, err := anypb.New(wrapperspb.String("x"))
	require.NoError(t, err)
	for want, f := range map[string]firing{
		`{"dueTime":"","period":""}`:                            {data: packJSON(nil)},
		`{"data":null,"dueTime":"","period":""}`:                {data: packJSON([]byte(`null`))},
		`{"data":{"a":[1]},"dueTime":"","period":""}`:           {data: packJSON([]byte(`{ "a": [ 1 ] }`))},
		`{"data":"aGk=","dueTime":"","period":""}`:              {data: packBytes([]byte(`hi`))},
		`{"data":"ew==","dueTime":"","period":""}`:              {data: packJSON([]byte(`{`))},
		`{"data":"x","dueTime":"","period":""}`:                 {data: text},
		`{"data":"AQ==","dueTime":"","period":""}`:              {data: &anypb.Any{TypeUrl: "unknown", Value: []byte{1}}},
		`{"callback":"","dueTime":"1s","period":"R2/PT1S"}`:     {timer: true, dueTime: "1s", period: "R2/PT1S"},
		`{"data":1,"callback":"tick","dueTime":"","period":""}`: {timer: true, callback: "tick", data: packJSON([]byte(`1`))},
	} {
		body, err := f.body()
		require.NoError(t, err)
		require.Equal(t, want, string(body))
	}
}
