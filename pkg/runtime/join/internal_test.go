package join

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestOnlyLoopbackIsAPortForward(t *testing.T) {
	for peer, want := range map[string]bool{
		"127.0.0.1:5": true, "[::1]:5": true, "[::ffff:127.0.0.1]:5": true,
		"127.0.0.6:5": false, "192.0.2.1:5": false, "[2001:db8::1]:5": false, "@": false, "": false,
	} {
		req := httptest.NewRequest(http.MethodGet, joinapi.Path, nil)
		req.RemoteAddr, req.Header = peer, http.Header{"Upgrade": {joinapi.Upgrade}, "X-Forwarded-For": {"127.0.0.1"}}
		assert.Equal(t, want, fromPortForward(req), peer)
	}
}

func TestHolderCountsIdleTimeFromItsLastSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stopped := make(chan time.Time, 1)
		r, err := New(Options{Log: telemetry.Discard(), Holder: &HolderOptions{Idle: time.Minute, Stop: func() { stopped <- time.Now() }}})
		require.NoError(t, err)
		go r.Work(t.Context())
		time.Sleep(time.Minute - time.Second)
		s, refusal := r.admit(joinapi.Hello{Name: "ada", Run: "1"})
		require.Nil(t, refusal)
		time.Sleep(time.Hour)
		r.remove(s)
		left := time.Now()
		assert.Equal(t, time.Minute, (<-stopped).Sub(left))
		_, refusal = r.admit(joinapi.Hello{Name: "ada", Run: "1"})
		assert.Equal(t, errStopping, refusal)
	})
}

// FuzzConnection sends a request and then any bytes, as frames of yamux. The sidecar responds, and keeps no session
// after the connection's end.
func FuzzConnection(f *testing.F) {
	const join = `{"version":1,"join":{"name":"ada","run":"1","takeAll":true,"protocol":"http"}}`
	stream := func(kind byte) []byte { return []byte{0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 1, kind} }
	for _, holder := range []bool{false, true} {
		f.Add(holder, join, stream('S'))
		f.Add(holder, join, stream('L'))
		f.Add(holder, join, []byte{0, 3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0})
		f.Add(holder, `{"version":1,"join":{"name":"ada","run":"1","protocol":"h2c","port":-1}}`, []byte("GET /"))
		f.Add(holder, `{"version":1,"list":true}`, []byte{})
		f.Add(holder, `{"version":1,"end":{"name":"ada"}}`, []byte{})
		f.Add(holder, `{"version":2}`, []byte{})
	}
	f.Fuzz(func(t *testing.T, holder bool, request string, frames []byte) {
		o := Options{AppID: "shop", App: app.Options{Port: 3000}, Describe: func() joinapi.Welcome { return joinapi.Welcome{} }, Log: telemetry.Discard()}
		if holder {
			o.Holder = &HolderOptions{Idle: joinapi.DefaultIdle, SetReady: func(string) {}}
		}
		r, err := New(o)
		require.NoError(t, err)
		sent := append(binary.BigEndian.AppendUint32(nil, uint32(len(request))), request...)
		client, server := net.Pipe()
		received := make(chan []byte)
		go func() {
			all, _ := io.ReadAll(client)
			received <- all
		}()
		r.respond(scripted{server, bytes.NewReader(append(sent, frames...))})
		assert.Regexp(t, `^\{("error"|"welcome"|\})`, string((<-received)[4:]))
		assert.Empty(t, r.open)
		assert.Nil(t, r.Pick("dapr-session=ada"))
		require.NoError(t, r.Close(t.Context()))
	})
}

// scripted is a connection whose input is fixed.
type scripted struct {
	net.Conn
	in io.Reader
}

func (s scripted) Read(p []byte) (int, error) { return s.in.Read(p) }
