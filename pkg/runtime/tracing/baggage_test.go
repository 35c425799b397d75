package tracing_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

func TestCleanBaggage(t *testing.T) {
	members := func(n int) string { return strings.TrimSuffix(strings.Repeat("k=v,", n), ",") }
	longest := "k=" + strings.Repeat("v", 8190)
	for name, tt := range map[string]struct {
		values []string
		want   string
	}{
		"none":             {nil, ""},
		"empty":            {[]string{""}, ""},
		"valid":            {[]string{"b=%C3%BC;ttl=1;flag,a="}, "b=%C3%BC;ttl=1;flag,a="},
		"several fields":   {[]string{"a=1", " b =\t2 "}, "a=1,b = 2"},
		"empty members":    {[]string{",a=1,, ,b=2,"}, "a=1,b=2"},
		"invalid members":  {[]string{"nonsense,a=1,=2,b=x y,c=ü,d=%zz,e=\u00a05,f=6"}, "a=1,f=6"},
		"the most members": {[]string{members(181)}, members(180)},
		"the most bytes":   {[]string{longest, "a=1"}, longest},
		"a large member":   {[]string{"a=1", longest, "b=2"}, "a=1,b=2"},
	} {
		require.Equal(t, tt.want, tracing.CleanBaggage(tt.values), name)
	}
}

func FuzzCleanBaggage(f *testing.F) {
	f.Add("a=1;p, b\t=%20,,c", "d=\xff")
	f.Fuzz(func(t *testing.T, first, second string) {
		clean := tracing.CleanBaggage([]string{first, second})
		require.Regexp(t, `^[ -~]*$`, clean, "HTTP and gRPC can send it")
		require.LessOrEqual(t, len(clean), 8192)
		require.Equal(t, clean, tracing.CleanBaggage([]string{clean}))
	})
}
