package binding

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAMessageDoesNotBelongToTheTurnThatSendsIt(t *testing.T) {
	header := http.Header{"Tracestate": {"dapr-turn=7, a=b"}}
	require.Equal(t, map[string]string{"tracestate": "a=b"}, withTrace(nil, header.Get))
}
