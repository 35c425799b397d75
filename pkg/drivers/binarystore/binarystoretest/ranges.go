package binarystoretest

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// Request calls the HTTP API for a file whose name needs no escapes. The headers are pairs of a name and a value.
func (s Store) Request(method, name string, headers ...string) *httptest.ResponseRecorder {
	return s.send(method, name, nil, headers...)
}

// send is Request with a body.
func (s Store) send(method, name string, body io.Reader, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, "/v1.0-alpha1/binarystore/"+StoreName+"/"+name, body)
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Add(pair[0], pair[1])
	}
	w := httptest.NewRecorder()
	httpapi.New(httpapi.Options{Routes: s.Routes()}).ServeHTTP(w, r)
	return w
}

func ranges(t *testing.T, s Store) {
	require.Equal(t, http.StatusNotFound, s.Request(http.MethodHead, "file").Code)
	require.Equal(t, http.StatusNotFound, s.Request(http.MethodGet, "file", "Range", "bytes=0-1").Code)
	for _, size := range []int{large, 1000} {
		data := Content(1, size)
		require.NoError(t, s.Put(t.Context(), "file", bytes.NewReader(data)))
		head := s.Request(http.MethodHead, "file")
		require.Equal(t, http.StatusOK, head.Code)
		require.Equal(t, strconv.Itoa(size), head.Header().Get("Content-Length"))
		require.Equal(t, s.Request(http.MethodGet, "file").Header(), head.Header())

		for header, want := range map[string][2]int{
			"0-0": {0, 1}, "100-199": {100, 200}, "0-": {0, size}, "-1": {size - 1, size},
			fmt.Sprint(size-7, "-"): {size - 7, size}, fmt.Sprint(size-300, "-", size+5): {size - 300, size},
		} {
			got := s.Request(http.MethodGet, "file", "Range", "bytes="+header, "If-Range", head.Header().Get("ETag"))
			require.Equal(t, http.StatusPartialContent, got.Code, "%s: %.200q", header, got.Body)
			require.Equal(t, fmt.Sprintf("bytes %d-%d/%d", want[0], want[1]-1, size), got.Header().Get("Content-Range"))
			require.True(t, bytes.Equal(data[want[0]:want[1]], got.Body.Bytes()), header)
		}
		require.Equal(t, http.StatusRequestedRangeNotSatisfiable, s.Request(http.MethodGet, "file", "Range", fmt.Sprint("bytes=", size, "-")).Code)
	}
}

// versions replaces a file without a pause, and mostly with the same size.
func versions(t *testing.T, s Store) {
	ninthByte := func(version string) ([]byte, error) {
		file, err := s.GetPart(t.Context(), StoreName, "file", version, binarystore.Part{Offset: 8, Length: 1})
		if err != nil {
			return nil, err
		}
		defer file.Close()
		return io.ReadAll(file)
	}
	var earlier []string
	for _, content := range []string{"version 1", "version 2", "version 3", "4", ""} {
		require.NoError(t, s.Put(t.Context(), "file", strings.NewReader(content)))
		for _, version := range earlier {
			_, err := ninthByte(version)
			require.ErrorIs(t, err, binarystore.ErrChanged, content)
		}
		info, err := s.Stat(t.Context(), StoreName, "file")
		require.NoError(t, err)
		require.EqualValues(t, len(content), info.Size)
		earlier = append(earlier, info.Version)
		if len(content) > 8 {
			got, err := ninthByte(info.Version)
			require.NoError(t, err)
			require.Equal(t, content[8:], string(got))
		}
	}
}
