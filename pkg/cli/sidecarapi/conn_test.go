package sidecarapi_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

// resetConn is a connection whose writes fail, while a response may still be unread.
type resetConn struct{ net.Conn }

func (resetConn) Write([]byte) (int, error) { return 1, io.ErrClosedPipe }

func TestAFailedUploadReportsTheResponseIfThereIsOne(t *testing.T) {
	for code, response := range map[string]string{
		"ERR_TOO_LARGE": "HTTP/1.1 413 Too Large\r\n\r\n" + `{"errorCode": "ERR_TOO_LARGE", "message": "too large"}`,
		"":              "",
	} {
		synctest.Test(t, func(t *testing.T) {
			conn, sidecar := net.Pipe()
			go func() {
				defer sidecar.Close()
				synctest.Wait() // the client notices the failed write first
				io.WriteString(sidecar, response)
			}()
			client := sidecarapi.Through(func(context.Context) (net.Conn, error) { return resetConn{conn}, nil })
			_, err := client.Stream(t.Context(), "", http.MethodPut, "/file", strings.NewReader("content"), -1)
			require.Error(t, err)
			require.Equal(t, code, sidecarapi.ErrorCode(err), err)
		})
	}
}
