package urlquery_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/urlquery"
)

func FuzzAgreesWithNetURL(f *testing.F) {
	for _, seed := range []string{"", "a=1&a=2&b", "a=50%", "%zz=1&b=2", "a=b;c=d", "&&=x&a+b=%26%3D=", "=%"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, query string) {
		query = query[:min(len(query), 5000)] // net/url limits the number of parameters
		want, err := url.ParseQuery(strings.ReplaceAll(query, ";", "%3B"))
		want.Del("")
		require.Equal(t, want, urlquery.Values(query))
		require.Equal(t, err == nil, urlquery.Check(query) == nil)
	})
}
