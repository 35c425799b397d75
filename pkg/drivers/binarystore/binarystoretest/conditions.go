package binarystoretest

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func createOnly(t *testing.T, s Store) {
	create := func(method, name string, content io.Reader) int {
		return s.send(method, name, content, "If-None-Match", "*").Code
	}
	for method, refusal := range map[string]int{http.MethodPut: http.StatusPreconditionFailed, http.MethodPost: http.StatusConflict} {
		require.Equal(t, http.StatusNoContent, create(method, method, strings.NewReader("signed")))
		require.Equal(t, refusal, create(method, method, strings.NewReader("draft")))
		s.Has(t, method, []byte("signed"))
	}
	raceCreators(t, s, http.StatusPreconditionFailed, func(content io.Reader) int { return create(http.MethodPut, "file", content) })
}

func headersOfWrites(t *testing.T, s Store) {
	const date = "Sat, 01 Jan 2000 00:00:00 GMT"
	require.NoError(t, s.Put(t.Context(), "old", strings.NewReader("signed")))
	tag := s.Request(http.MethodHead, "old").Header().Get("ETag")
	refuses := func(method, name string, header ...string) {
		got := s.send(method, name, strings.NewReader("draft"), header...)
		require.Equal(t, http.StatusBadRequest, got.Code, "%s with %s", method, header)
		require.Contains(t, got.Body.String(), "header "+header[0]+" ")
	}
	for _, header := range [][]string{
		{"If-Match", tag}, {"If-Match", "*"}, {"If-Match", "", "If-Match", tag}, {"If-None-Match", tag}, {"If-None-Match", "*", "If-None-Match", tag},
		{"If-Unmodified-Since", date}, {"If", "([" + tag + "])"}, {"X-Goog-If-Generation-Match", "0"},
		{"Content-Range", "bytes 5-9/10"}, {"Content-Range", "bytes 0-4/10"}, {"Content-Range", "bytes 0-4/*"}, {"Content-Range", "bytes 0-9/10"},
		{"Upload-Offset", "5"}, {"Upload-Complete", "?0"}, {"X-Amz-Write-Offset-Bytes", "6"}, {"X-Ms-Range", "bytes=0-4"},
	} {
		refuses(http.MethodPut, "old", header...)
		refuses(http.MethodPost, "new", header...)
		refuses(http.MethodDelete, "old", header...)
	}
	refuses(http.MethodDelete, "old", "If-None-Match", "*")
	s.Has(t, "old", []byte("signed"))
	s.Has(t, "new", nil)

	for _, header := range [][]string{
		{"Content-Range", "bytes 0-4/5"}, {"Upload-Complete", "?1"}, {"Content-Encoding", "gzip"},
		{"If-Match", ""}, {"If-Modified-Since", date},
	} {
		require.Equal(t, http.StatusNoContent, s.send(http.MethodPut, "new", strings.NewReader("whole"), header...).Code, header)
		s.Has(t, "new", []byte("whole"))
		require.NoError(t, s.Delete(t.Context(), StoreName, "new"))
	}
}
