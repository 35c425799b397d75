package join

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStatusEscapesOnlyWhatGRPCDemands(t *testing.T) {
	h := make(http.Header)
	setStatus(h, refused("a, b; c/d? 100% é\n"))
	require.Equal(t, "a, b; c/d? 100%25 %C3%A9%0A", h.Get("Grpc-Message"))
}
