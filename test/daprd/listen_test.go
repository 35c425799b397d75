package daprd

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestUnixDomainSockets(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	s := start(t, "a", rig.Given{Resources: store("mem"), Args: []string{"--unix-domain-socket", dir, "--enable-metrics=false"}})
	require.Zero(t, s.HTTPPort)
	require.Zero(t, s.GRPCPort)
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/state/mem", `[{"key":"k","value":1}]`).Status)
	got, err := s.GetState(t.Context(), &runtimev1.GetStateRequest{StoreName: "mem", Key: "k"})
	require.NoError(t, err)
	require.Equal(t, "1", string(got.GetData()))

	// The only port is the one for other sidecars.
	require.Equal(t, []string{portOf(s.Address)}, tcpPorts(t, s.Cmd.Process.Pid))
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	names := []string{}
	for _, e := range entries {
		info, err := e.Info()
		require.NoError(t, err)
		if info.Mode().Type() == os.ModeSocket {
			names = append(names, e.Name())
		}
	}
	require.Equal(t, []string{"dapr-a-grpc.socket", "dapr-a-http.socket"}, names)
}

func TestSocketOfKilledSidecarIsReused(t *testing.T) {
	t.Parallel()
	g := rig.Given{Home: t.TempDir(), Args: []string{"--unix-domain-socket", shortDir(t)}}
	start(t, "a", g).Kill()
	s := start(t, "a", g)
	require.Equal(t, http.StatusOK, s.Call(http.MethodGet, "/v1.0/metadata", "").Status)

	code, out := finished(t, g.Home, append([]string{"--app-id", "a", "--metrics-port", "0"}, g.Args...), nil)
	require.Equal(t, 1, code, "a socket that is in use is not taken over")
	require.Contains(t, out, "dapr-a-http.socket")
}

func TestASocketsDirectoryThatDoesNotExist(t *testing.T) {
	t.Parallel()
	code, out := finished(t, "", []string{"--app-id", "a", "--metrics-port", "0", "--unix-domain-socket", "/no/such/folder"}, nil)
	require.Equal(t, 1, code)
	require.Contains(t, out, "unix socket /no/such/folder/dapr-a-http.socket: the directory does not exist: create it or choose another --unix-domain-socket")
}

// shortDir returns a directory with a short path, because the path of a socket can
// have only about 100 bytes.
func shortDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "daprd-") //nolint:usetesting // see above
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// tcpPorts returns the ports on which a process listens.
func tcpPorts(t *testing.T, pid int) []string {
	t.Helper()
	inodes := map[string]bool{}
	fds, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	require.NoError(t, err)
	if len(fds) == 0 {
		t.Skip("this system does not tell which ports a process listens on")
	}
	for _, fd := range fds {
		if link, err := os.Readlink(fd); err == nil {
			inodes[link] = true
		}
	}
	var ports []string
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		f, err := os.Open(table)
		if err != nil {
			continue
		}
		defer f.Close()
		lines := bufio.NewScanner(f)
		for lines.Scan() {
			col := strings.Fields(lines.Text())
			if len(col) > 9 && col[3] == "0A" && inodes["socket:["+col[9]+"]"] {
				n, err := strconv.ParseInt(portOf(col[1]), 16, 32)
				require.NoError(t, err)
				ports = append(ports, strconv.Itoa(int(n)))
			}
		}
		require.NoError(t, lines.Err())
	}
	slices.Sort(ports)
	return ports
}

func TestTheRemotePortRequiresItsOwnToken(t *testing.T) {
	t.Parallel()
	for _, appToken := range []string{"", "of-the-app"} {
		port := servers.FreePort(t)
		env := []string{"DAPR_API_TOKEN=" + appToken, "DAPR_REMOTE_API_TOKEN=of-the-owner"}
		s := start(t, "a", rig.Given{Resources: store("mem"), Env: env, Args: []string{"--dapr-remote-http-port", port}})
		save := func(url, token string) int {
			a, err := rig.Request(s.Client, http.MethodPost, url+"/v1.0/state/mem", `[{"key":"k","value":1}]`, "dapr-api-token: "+token)
			require.NoError(t, err)
			return a.Status
		}
		require.Equal(t, http.StatusNoContent, save(s.URL, appToken))
		require.Equal(t, http.StatusUnauthorized, save("http://127.0.0.1:"+port, appToken))
		require.Equal(t, http.StatusNoContent, save("http://127.0.0.1:"+port, "of-the-owner"))
	}
}

func TestThePublicPortServesHealthAndMetadataOnly(t *testing.T) {
	t.Parallel()
	port := servers.FreePort(t)
	s := start(t, "a", rig.Given{Resources: store("mem"), Env: []string{"DAPR_API_TOKEN=t"}, Args: []string{"--dapr-public-port", port, "--dapr-public-listen-address", "127.0.0.1"}})
	for path, want := range map[string]int{
		"/v1.0/healthz": 204, "/v1.0/healthz/outbound": 204, "/v1.0/metadata": 200, "/v1.0/state/mem/k": 404, "/v1.0/invoke/b/method/c": 404,
	} {
		a, err := rig.Request(s.Client, http.MethodGet, "http://127.0.0.1:"+port+path, "")
		require.NoError(t, err)
		require.Equal(t, want, a.Status, path)
	}
	for path, method := range map[string]string{"/v1.0/shutdown": http.MethodPost, "/v1.0/metadata/colour": http.MethodPut} {
		a, err := rig.Request(s.Client, method, "http://127.0.0.1:"+port+path, "blue")
		require.NoError(t, err)
		require.Equal(t, 404, a.Status, path)
	}
}

func TestHTTP2WithoutTLS(t *testing.T) {
	t.Parallel()
	h2c := new(http.Protocols)
	h2c.SetUnencryptedHTTP2(true)
	client := &http.Client{Transport: &http.Transport{Protocols: h2c}}
	defer client.CloseIdleConnections()

	s := start(t, "a", rig.Given{})
	res, err := client.Get(s.URL + "/v1.0/metadata")
	require.NoError(t, err)
	res.Body.Close()
	require.Equal(t, 2, res.ProtoMajor)
	require.Equal(t, 200, res.StatusCode)

	s = start(t, "b", rig.Given{Env: []string{"DAPR_HTTP_DISABLE_H2C=true"}})
	res, err = client.Get(s.URL + "/v1.0/metadata")
	if err == nil {
		res.Body.Close()
	}
	require.Error(t, err)
}

func TestCORS(t *testing.T) {
	t.Parallel()
	preflight := []string{"Origin: https://page.example", "Access-Control-Request-Method: PUT", "Access-Control-Request-Headers: x-mine"}
	for _, c := range []struct {
		name, origins, allowed string
	}{
		{"off", "", ""},
		{"all", "*", "*"},
		{"listed", "https://other.example,https://page.example", "https://page.example"},
		{"not listed", "https://other.example", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := start(t, "a", rig.Given{Resources: store("mem"), Env: []string{"DAPR_API_TOKEN=t", anyUser}, Args: []string{"--allowed-origins", c.origins}})
			a := s.Call(http.MethodOptions, "/v1.0/state/mem", "", preflight...)
			require.Equal(t, c.allowed, a.Header.Get("Access-Control-Allow-Origin"))
			if c.allowed == "" {
				require.Empty(t, a.Header.Get("Access-Control-Allow-Methods"))
			} else {
				require.Equal(t, http.StatusOK, a.Status, "a browser asks without a token")
				require.Contains(t, a.Header.Get("Access-Control-Allow-Methods"), "PUT")
				require.Equal(t, "x-mine", a.Header.Get("Access-Control-Allow-Headers"))
			}
			a = s.Call(http.MethodGet, "/v1.0/state/mem/k", "", "Origin: https://page.example", "dapr-api-token: t")
			require.Equal(t, http.StatusNoContent, a.Status)
			require.Equal(t, c.allowed, a.Header.Get("Access-Control-Allow-Origin"))
		})
	}
}

func TestHeaderLimit(t *testing.T) {
	t.Parallel()
	// net/http allows 4 KiB more than the limit.
	header := func(size int) string { return "X-Long: " + strings.Repeat("x", size) }
	s := start(t, "small", rig.Given{})
	require.Equal(t, http.StatusOK, s.Call(http.MethodGet, "/v1.0/metadata", "", header(3<<10)).Status)
	single := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // a refused request closes its connection
	a, err := rig.Request(single, http.MethodGet, s.URL+"/v1.0/metadata", "", header(32<<10))
	require.NoError(t, err)
	require.Equal(t, http.StatusRequestHeaderFieldsTooLarge, a.Status)
	ask := func(s *sidecar, size int) error {
		_, err := s.GetMetadata(metadata.AppendToOutgoingContext(t.Context(), "x-long", strings.Repeat("x", size)), &runtimev1.GetMetadataRequest{})
		return err
	}
	require.NoError(t, ask(s, 3<<10))
	require.Error(t, ask(s, 32<<10))

	s = start(t, "large", rig.Given{Args: []string{"--read-buffer-size", "64Ki"}})
	require.Equal(t, http.StatusOK, s.Call(http.MethodGet, "/v1.0/metadata", "", header(32<<10)).Status)
	require.NoError(t, ask(s, 32<<10))
}

func TestBodyLimit(t *testing.T) {
	t.Parallel()
	app := httpApp(t, echo)
	s := start(t, "a", rig.Given{Resources: store("mem"), Args: []string{"--max-body-size", "1Mi", "--app-port", app}})
	value := func(size int) string { return `[{"key":"k","value":"` + strings.Repeat("x", size) + `"}]` }
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/state/mem", value(1<<20-100)).Status)
	a := s.Call(http.MethodPost, "/v1.0/state/mem", value(1<<20))
	require.Equal(t, http.StatusBadRequest, a.Status)
	require.Contains(t, a.Body, "ERR_MALFORMED_REQUEST")
	require.Contains(t, a.Body, "stream too large")
	a = s.Call(http.MethodPut, "/v1.0/metadata/k", strings.Repeat("x", 1<<20+1))
	require.Equal(t, http.StatusBadRequest, a.Status)
	require.Contains(t, a.Body, "ERR_BODY_READ")
	a = s.Call(http.MethodPost, "/v1.0/invoke/a/method/x", strings.Repeat("x", 1<<20+1))
	require.GreaterOrEqual(t, a.Status, 400)
	require.Contains(t, a.Body, "stream too large")

	_, err := s.SetMetadata(t.Context(), &runtimev1.SetMetadataRequest{Key: "k", Value: strings.Repeat("x", 1<<20+1)})
	require.Equal(t, codes.ResourceExhausted, status.Code(err))

	s = start(t, "b", rig.Given{Resources: store("mem"), Args: []string{"--max-body-size", "-1"}})
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/state/mem", value(5<<20)).Status, "no limit")
	got, err := s.GetMetadata(t.Context(), &runtimev1.GetMetadataRequest{})
	require.NoError(t, err)
	require.Equal(t, "b", got.GetId())
	_, err = s.SetMetadata(t.Context(), &runtimev1.SetMetadataRequest{Key: "k", Value: strings.Repeat("x", 5<<20)})
	require.Equal(t, codes.InvalidArgument, status.Code(err), "only metadata has a limit")
}

// A request that breaks off must not count as complete.
func TestARequestThatBreaksOff(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Resources: store("mem")})
	conn, err := net.Dial("tcp", strings.TrimPrefix(s.URL, "http://"))
	require.NoError(t, err)
	fmt.Fprint(conn, "POST /v1.0/state/mem HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\n"+`[{"key":"k","value":1}]`)
	require.NoError(t, conn.(*net.TCPConn).CloseWrite())
	response := new(bytes.Buffer)
	_, _ = response.ReadFrom(conn)
	require.Contains(t, response.String(), "400 Bad Request")
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodGet, "/v1.0/state/mem/k", "").Status)
}

func TestProfiling(t *testing.T) {
	t.Parallel()
	port := servers.FreePort(t)
	s := start(t, "a", rig.Given{Args: []string{"--enable-profiling", "--profile-port", port}})
	a, err := rig.Request(s.Client, http.MethodGet, "http://127.0.0.1:"+port+"/debug/pprof/cmdline", "")
	require.NoError(t, err)
	require.Contains(t, a.Body, "--enable-profiling")
}
