package s3_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/binarystoretest"
	"github.com/hyperdapr/dapr/pkg/drivers/client/s3uploadtest"
)

func create(t *testing.T, settings map[string]string, content string) error {
	t.Helper()
	upload := binarystore.Upload{Store: binarystoretest.StoreName, Name: "a", Content: strings.NewReader(content)}
	return binarystoretest.Open(t, typ, settings).Set(t.Context(), upload)
}

func TestUploads(t *testing.T) { s3uploadtest.Run(t, create) }

func TestACreateIsAConflictOnlyIfTheFileExists(t *testing.T) {
	for name, tt := range map[string]struct {
		size           int
		collides, lost bool // with another request; which has stored the file
		want           int
	}{
		"collision with a create":                 {5, true, true, http.StatusConflict},
		"collision with a deletion":               {5, true, false, http.StatusOK},
		"parts, collision with a create":          {s3uploadtest.Large, true, true, http.StatusConflict},
		"parts, collision with a deletion":        {s3uploadtest.Large, true, false, http.StatusInternalServerError},
		"parts, and no permission to remove them": {s3uploadtest.Large, false, true, http.StatusConflict},
	} {
		t.Run(name, func(t *testing.T) {
			var writes atomic.Int32
			settings := s3uploadtest.Serve(t, func(r *http.Request, _ []byte) (int, string) {
				isConditional := r.Header.Get("If-None-Match") == "*"
				if isConditional {
					writes.Add(1)
				}
				switch {
				case r.Method == http.MethodDelete:
					return http.StatusForbidden, "AccessDenied"
				case r.Method == http.MethodHead && !tt.lost:
					return http.StatusNotFound, "NotFound"
				case isConditional && tt.collides && writes.Load() == 1:
					return http.StatusConflict, "ConditionalRequestConflict"
				case isConditional && tt.lost:
					return http.StatusPreconditionFailed, "PreconditionFailed"
				}
				return 0, ""
			})
			err := create(t, settings, strings.Repeat("x", tt.size))
			require.Equal(t, tt.want, binarystoretest.Status(err), err)
		})
	}
}
