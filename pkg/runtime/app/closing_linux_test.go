package app

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Only a call that the app has not read may go to another replica.
func TestARequestThatMeetsTheEndOfTheApp(t *testing.T) {
	for name, tt := range map[string]struct{ reads, closesPort, notRun bool }{
		"the app shuts down before it reads the request": {closesPort: true, notRun: true},
		"the app exits after it has read the request":    {reads: true, closesPort: true},
		"the app resets only the connection":             {},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			defer l.Close()
			go func() {
				conn, err := l.Accept()
				if !assert.NoError(t, err) {
					return
				}
				defer conn.Close()
				if !tt.reads {
					_, _ = conn.Read(make([]byte, 1)) // waits for the request, and leaves the rest of it to the system
				} else if req, err := http.ReadRequest(bufio.NewReader(conn)); assert.NoError(t, err) {
					_, _ = io.Copy(io.Discard, req.Body)
				}
				if tt.closesPort {
					l.Close()
				}
			}()
			_, err = post(t.Context(), channelTo(t, l.Addr().String(), Options{}), "order")
			require.Error(t, err)
			require.Equal(t, tt.notRun, errors.Is(err, ErrNotListening), err)
		})
	}
}
