package daprd

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// asNobody runs curl as another user, and returns the headers and the body of the response.
func asNobody(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command("curl", append([]string{"--silent", "--show-error", "--include", "--noproxy", "*"}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	cmd.Dir = "/"
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, string(out))
	return string(out)
}

func TestOtherUsersOfTheMachine(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can be another user")
	}
	t.Parallel()
	const refusal, served = "refuses the user ID 65534", `"id":"a"`
	metrics := func(s *sidecar) string { return asNobody(t, fmt.Sprintf("http://127.0.0.1:%d/metrics", s.MetricsPort)) }

	s := start(t, "a", rig.Given{})
	require.Regexp(t, "(?s)403 Forbidden.*"+refusal+".*DAPR_API_TOKEN", asNobody(t, s.URL+"/v1.0/metadata"))
	require.Regexp(t, "(?s)grpc-message: .*DAPR_API_TOKEN.*grpc-status: 7", asNobody(t, "--http2-prior-knowledge", "-X", "POST", "-H", "Content-Type: application/grpc",
		fmt.Sprintf("http://127.0.0.1:%d/dapr.proto.runtime.v1.Dapr/GetMetadata", s.GRPCPort)))
	require.Contains(t, metrics(s), refusal)
	s.WaitLogOnce("the user ID 65534 may not use the sidecar's API")

	// The mode of a socket's file depends on the umask.
	dir := shortDir(t)
	socket := filepath.Join(dir, "dapr-a-http.socket")
	start(t, "a", rig.Given{Args: []string{"--unix-domain-socket", dir}})
	require.NoError(t, os.Chmod(dir, 0o755))
	require.NoError(t, os.Chmod(socket, 0o777))
	require.Contains(t, asNobody(t, "--unix-socket", socket, "http://sidecar/v1.0/metadata"), refusal)

	s = start(t, "a", rig.Given{Env: []string{"DAPR_API_TOKEN=let-me-in"}})
	require.Contains(t, asNobody(t, "-H", "dapr-api-token: let-me-in", s.URL+"/v1.0/metadata"), served)
	require.Contains(t, asNobody(t, s.URL+"/v1.0/metadata"), "401 Unauthorized")
	require.Contains(t, metrics(s), refusal)

	s = start(t, "a", rig.Given{Env: []string{"SUDO_UID=65534"}})
	require.Contains(t, asNobody(t, s.URL+"/v1.0/metadata"), served)

	s = start(t, "a", rig.Given{Env: []string{"DAPR_SHARED_METRICS=true"}})
	require.Contains(t, metrics(s), "200 OK")
	require.Contains(t, asNobody(t, s.URL+"/v1.0/metadata"), refusal)
}
