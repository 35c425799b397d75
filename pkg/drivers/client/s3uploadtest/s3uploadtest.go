// Package s3uploadtest has a mock of S3's uploads, and the tests that every driver with s3upload must pass.
package s3uploadtest

import (
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Large is a size that needs a multipart upload, with the settings of Serve.
const Large = 9 << 20

// Serve starts an HTTPS server until the test ends, and returns the settings of a component for it. refuse returns the
// status and the code of a request's error, or 0 to accept the request.
func Serve(t *testing.T, refuse func(r *http.Request, body []byte) (status int, code string)) map[string]string {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CA_BUNDLE", "") // the binding refuses it together with insecureSSL
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a client that has left needs no response
		if status, code := refuse(r, body); status != 0 {
			w.WriteHeader(status)
			fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
			return
		}
		w.Header().Set("ETag", `"1"`)
		if r.Method == http.MethodPost {
			fmt.Fprint(w, "<Result><UploadId>1</UploadId></Result>")
		}
	}))
	t.Cleanup(server.Close)
	return map[string]string{
		"bucket": "files", "endpoint": server.URL, "insecureSSL": "true", "forcePathStyle": "true", "partSize": "5Mi",
		"region": "us-east-1", "accessKey": "any", "secretKey": "any",
	}
}

// Completes reports whether a request ends a multipart upload.
func Completes(r *http.Request) bool {
	return r.Method == http.MethodPost && r.URL.Query().Has("uploadId")
}

// Run tests a driver. upload opens it with the settings, and stores the content.
func Run(t *testing.T, upload func(t *testing.T, settings map[string]string, content string) error) {
	for setting, withChecksums := range map[string]bool{"": true, "when_required": false} {
		t.Run("checksums "+setting, func(t *testing.T) {
			t.Setenv("AWS_REQUEST_CHECKSUM_CALCULATION", setting)
			var received atomic.Int64
			settings := Serve(t, func(r *http.Request, body []byte) (int, string) {
				assert.Empty(t, r.Header.Get("Content-Encoding"))
				if !withChecksums {
					assert.NotContains(t, strings.ToLower(fmt.Sprint(r.Header)), "checksum")
				}
				if r.Method == http.MethodPut {
					received.Add(int64(len(body)))
					sum := crc32.NewIEEE()
					_, _ = sum.Write(body)
					assert.Equal(t, withChecksums, r.Header.Get("X-Amz-Checksum-Crc32") == base64.StdEncoding.EncodeToString(sum.Sum(nil)))
				}
				return 0, ""
			})
			for _, size := range []int{0, 5, Large} {
				require.NoError(t, upload(t, settings, strings.Repeat("x", size)))
				require.EqualValues(t, size, received.Swap(0))
			}
		})
	}
	t.Run("no permission to abort", func(t *testing.T) {
		var aborted atomic.Bool
		settings := Serve(t, func(r *http.Request, _ []byte) (int, string) {
			switch {
			case r.Method == http.MethodDelete:
				aborted.Store(true)
				return http.StatusForbidden, "AccessDenied"
			case Completes(r):
				return http.StatusBadRequest, "EntityTooLarge"
			}
			return 0, ""
		})
		err := upload(t, settings, strings.Repeat("x", Large))
		require.ErrorContains(t, err, "EntityTooLarge")
		require.NotContains(t, err.Error(), "AccessDenied")
		require.True(t, aborted.Load())
	})
}
