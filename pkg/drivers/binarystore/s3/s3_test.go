package s3_test

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/binarystoretest"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/s3"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const typ = "binarystore.aws.s3"

func init() { binarystore.Drivers.Register(typ, s3.New) }

func request(t *testing.T, method, address string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, address, nil)
	require.NoError(t, err)
	r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=any/20260101/us-east-1/s3/aws4_request, SignedHeaders=host, Signature=any")
	res, err := new(http.Client).Do(r)
	require.NoError(t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, res.StatusCode, string(body))
	return string(body)
}

func TestWithMoto(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	moto := servers.AWS(t)
	request(t, http.MethodPut, moto+"/files")
	target, err := url.Parse(moto)
	require.NoError(t, err)
	// Unlike the service, moto does not check a condition and write in one step.
	var writing sync.Mutex
	proxy := httputil.NewSingleHostReverseProxy(target)
	inTurns := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			writing.Lock()
			defer writing.Unlock()
		}
		proxy.ServeHTTP(w, r)
	})
	plain, secure := httptest.NewServer(inTurns), httptest.NewTLSServer(inTurns)
	defer plain.Close()
	defer secure.Close()
	settings := func(endpoint string, more ...string) map[string]string {
		all := map[string]string{
			"bucket": "files", "endpoint": endpoint, "forcePathStyle": "true", "partSize": "5Mi", "region": "us-east-1", "accessKey": "any", "secretKey": "any",
		}
		for pair := range slices.Chunk(more, 2) {
			all[pair[0]] = pair[1]
		}
		return all
	}

	binarystoretest.Run(t, typ, settings(plain.URL))
	require.NotContains(t, request(t, http.MethodGet, moto+"/files?uploads"), "<UploadId>", "parts of failed uploads remain")

	s := binarystoretest.Open(t, typ, settings(strings.TrimPrefix(plain.URL, "http://"), "disableSSL", "true", "prefix", "uploads/"))
	require.NoError(t, s.Put(t.Context(), "2026/a.txt", strings.NewReader("text")))
	require.Equal(t, "text", request(t, http.MethodGet, moto+"/files/uploads/2026/a.txt"))

	for _, foreign := range []string{"directory/", "back%5Cslash", "control%01"} {
		request(t, http.MethodPut, moto+"/files/uploads/"+foreign)
	}
	sizes, warnings := s.Sizes(t, "", 2)
	require.Equal(t, map[string]int64{"2026/a.txt": 4}, sizes)
	require.Regexp(t, `^.*backslash.*\n.*control characters$`, strings.Join(warnings, "\n"))

	data := binarystoretest.Content(1, 6<<20)
	s = binarystoretest.Open(t, typ, settings(secure.URL, "insecureSSL", "true"))
	require.NoError(t, s.Put(t.Context(), "secure", bytes.NewReader(data)))
	s.Has(t, "secure", data)

	_, err = binarystoretest.Open(t, typ, settings(plain.URL, "bucket", "missing")).Get(t.Context(), binarystoretest.StoreName, "a")
	require.ErrorContains(t, err, "NoSuchBucket")
	_, err = binarystoretest.TryOpen(t, nil, typ, settings(plain.URL, "partSize", "1Mi"))
	require.ErrorContains(t, err, "partSize")
}
