package binarystore_test

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
)

func TestRangesAndConditions(t *testing.T) {
	const all, huge = "0123456789", "99999999999999999999"
	s, _ := openFaulty(t, nil)
	require.NoError(t, s.Put(t.Context(), "a", strings.NewReader(all)))
	require.NoError(t, s.Put(t.Context(), "empty", strings.NewReader("")))
	tag := s.Request(http.MethodHead, "a").Header().Get("ETag")
	require.Regexp(t, `^"\w+"$`, tag)
	type headers = []string
	for _, tt := range []struct {
		method, name       string
		headers            headers
		status             int
		contentRange, body string
	}{
		{"GET", "a", headers{"Range", "bytes=2-4"}, 206, "bytes 2-4/10", "234"},
		{"GET", "a", headers{"Range", "Bytes=02-4 ,"}, 206, "bytes 2-4/10", "234"},
		{"GET", "a", headers{"Range", "bytes=8-"}, 206, "bytes 8-9/10", "89"},
		{"GET", "a", headers{"Range", "bytes=8-" + huge}, 206, "bytes 8-9/10", "89"},
		{"GET", "a", headers{"Range", "bytes=-3"}, 206, "bytes 7-9/10", "789"},
		{"GET", "a", headers{"Range", "bytes=-" + huge}, 206, "bytes 0-9/10", all},
		{"GET", "a", headers{"Range", "bytes=10-"}, 416, "bytes */10", "ERR_BINARY_STORE_RANGE"},
		{"GET", "a", headers{"Range", "bytes=" + huge + "-"}, 416, "bytes */10", "10 bytes"},
		{"GET", "a", headers{"Range", "bytes=-0"}, 416, "bytes */10", "10 bytes"},
		{"GET", "a", headers{"Range", "bytes=4-2"}, 416, "bytes */10", "10 bytes"},
		{"GET", "empty", headers{"Range", "bytes=0-"}, 416, "bytes */0", "0 bytes"},
		{"GET", "empty", headers{"Range", "bytes=-5"}, 200, "", ""},
		{"GET", "a", headers{"Range", "bytes=0-1,4-5"}, 200, "", all},
		{"GET", "a", headers{"Range", "lines=0-1"}, 200, "", all},
		{"GET", "a", headers{"Range", "bytes=-"}, 200, "", all},
		{"GET", "a", headers{"Range", "bytes=+1-2"}, 200, "", all},
		{"GET", "a", headers{"Range", "bytes=2-4", "If-Range", tag}, 206, "bytes 2-4/10", "234"},
		{"GET", "a", headers{"Range", "bytes=2-4", "If-Range", "W/" + tag}, 200, "", all},
		{"GET", "a", headers{"Range", "bytes=20-", "If-Range", `"old"`}, 200, "", all},
		{"GET", "a", headers{"Range", "bytes=2-4", "If-Range", "Fri, 01 Jan 2100 00:00:00 GMT"}, 200, "", all},
		{"GET", "a", headers{"Range", "bytes=2-4", "If-Match", `"old", ` + tag}, 206, "bytes 2-4/10", "234"},
		{"GET", "a", headers{"Range", "bytes=2-4", "If-Match", `"old"`}, 412, "", "ERR_BINARY_STORE_ETAG_MISMATCH"},
		{"GET", "a", headers{"If-Match", "W/" + tag}, 412, "", "If-Match"},
		{"GET", "a", headers{"If-Match", "*", "If-None-Match", `"old"`}, 200, "", all},
		{"GET", "a", headers{"If-None-Match", `"old"`, "If-None-Match", "W/" + tag}, 304, "", ""},
		{"GET", "a", headers{"Range", "bytes=20-", "If-None-Match", tag}, 304, "", ""},
		{"HEAD", "a", headers{"If-None-Match", "*"}, 304, "", ""},
		{"HEAD", "a", headers{"Range", "bytes=2-4"}, 200, "", ""},
		{"HEAD", "a/../a", nil, 400, "", "invalid file name"},
		{"PUT", "a", headers{"If-Match", tag}, 400, "", "If-Match"},
		{"DELETE", "a", headers{"If-Match", tag}, 400, "", "If-Match"},
	} {
		got := s.Request(tt.method, tt.name, tt.headers...)
		require.Equal(t, tt.status, got.Code, tt)
		require.Equal(t, tt.contentRange, got.Header().Get("Content-Range"), tt)
		if tt.status >= http.StatusBadRequest {
			require.Contains(t, got.Body.String(), tt.body, tt)
			continue
		}
		require.Equal(t, tt.body, got.Body.String(), tt)
		require.Equal(t, tt.name == "a", tag == got.Header().Get("ETag"), tt)
		if tt.status != http.StatusNotModified && tt.method == http.MethodGet {
			require.Equal(t, strconv.Itoa(len(tt.body)), got.Header().Get("Content-Length"), tt)
			require.Equal(t, "bytes", got.Header().Get("Accept-Ranges"), tt)
		}
	}
	s.Has(t, "a", []byte(all))
}

func TestARangeNeverMixesTwoVersions(t *testing.T) {
	for _, tt := range []struct {
		replacements, status int
		contentRange, body   string
	}{{1, 206, "bytes 3-4/5", "1!"}, {3, 200, "", "new3!"}} {
		s, f := openFaulty(t, nil)
		require.NoError(t, s.Put(t.Context(), "a", strings.NewReader("old")))
		done := 0
		f.afterStat = func() {
			if done++; done <= tt.replacements {
				require.NoError(t, s.Put(t.Context(), "a", strings.NewReader("new"+strconv.Itoa(done)+"!")))
			}
		}
		got := s.Request(http.MethodGet, "a", "Range", "bytes=-2")
		require.Equal(t, tt.status, got.Code)
		require.Equal(t, tt.contentRange, got.Header().Get("Content-Range"))
		require.Equal(t, tt.body, got.Body.String())
	}
}

func TestARangeOfAFaultyStore(t *testing.T) {
	s, f := openFaulty(t, nil)
	require.NoError(t, s.Put(t.Context(), "a", strings.NewReader("text")))
	f.afterGet = func(_ context.Context, file *binarystore.File) error {
		file.ReadCloser, file.Size = io.NopCloser(strings.NewReader("text")), 4
		return nil
	}
	got := s.Request(http.MethodGet, "a", "Range", "bytes=2-")
	require.Equal(t, http.StatusOK, got.Code, "the store ignores ranges")
	require.Equal(t, "text", got.Body.String())

	f.afterGet = func(_ context.Context, file *binarystore.File) error {
		file.ReadCloser = io.NopCloser(iotest.ErrReader(errBroken))
		return nil
	}
	got = s.Request(http.MethodGet, "a", "Range", "bytes=2-")
	require.Equal(t, http.StatusInternalServerError, got.Code)
	require.Equal(t, http.Header{"Content-Type": {"application/json"}}, got.Header())
}
