package events

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http/httpguts"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

func TestTextIsEncodedOnlyForGRPC(t *testing.T) {
	for protocol, want := range map[app.Protocol]http.Header{
		app.HTTP: {"Metadata.city": {"Zürich"}, "City": {"Zürich"}},
		app.GRPC: {"Metadata.dapr-Encoded": {"city=Z%C3%BCrich"}},
	} {
		h := make(http.Header)
		require.Empty(t, AddPrefixed(h, map[string]string{"city": "Zürich"}, protocol))
		require.Equal(t, want, h)
	}
}

func TestManyEntriesAreNotRepeatedBeyondTheLimitOfServers(t *testing.T) {
	metadata := make(map[string]string)
	for i := range 60 {
		metadata[fmt.Sprint("k", i)] = "v"
	}
	h := make(http.Header)
	require.Empty(t, AddPrefixed(h, metadata, app.HTTP))
	require.Len(t, h, maxCount)
	for name, value := range metadata {
		require.Equal(t, value, h.Get(MetadataPrefix+name))
	}
}

func TestEncodedMetadataStaysWithinTheLimit(t *testing.T) {
	h := make(http.Header)
	omitted := AddPrefixed(h, map[string]string{"binary": strings.Repeat("\xff", 3000), "text": strings.Repeat("é", 4000), "small": "\n"}, app.HTTP)
	require.Equal(t, []string{"binary", "text"}, omitted)
	require.Equal(t, http.Header{"Metadata.dapr-Encoded": {"small=%0A"}}, h)
}

// FuzzMetadata checks that headers are valid, and that each entry can be read from them or is reported.
func FuzzMetadata(f *testing.F) {
	f.Add("a", "1", "A", "2")
	f.Add("", "", "a;b", "\x00\xff")
	f.Add("a", "é", "metadata.a", " ")
	f.Add("dapr-encoded", "a=forged", "metadata.dapr-encoded", "a=forged")
	f.Add("Host", "other", "a", "\t")
	f.Fuzz(func(t *testing.T, name1, value1, name2, value2 string) {
		metadata := map[string]string{name1: value1, name2: value2}
		if packed, err := PackMetadata(metadata); err == nil {
			require.True(t, isPrintableASCII(packed))
			require.Equal(t, metadata, UnpackMetadata(packed))
		}
		check := func(prefix string, h http.Header, omitted []string) {
			require.Nil(t, h["Host"])
			for name, values := range h {
				require.True(t, httpguts.ValidHeaderFieldName(name) && httpguts.ValidHeaderFieldValue(values[0]), "%q: %q", name, values)
			}
			encoded, err := url.ParseQuery(h.Get(encodedHeader))
			require.NoError(t, err)
			for name, value := range metadata {
				if encoded.Has(name) {
					require.Equal(t, value, encoded.Get(name))
				} else if !slices.Contains(omitted, name) {
					require.Equal(t, []string{value}, h.Values(prefix+name))
				}
			}
		}
		for _, protocol := range []app.Protocol{app.HTTP, app.GRPC} {
			h := make(http.Header)
			check(MetadataPrefix, h, AddPrefixed(h, metadata, protocol))
		}
		h := make(http.Header)
		check("", h, CompleteMetadata(h, metadata))
	})
}
