package workflowcheck

import (
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
)

// asNobody runs a script as another user. Its function connect waits until the check has closed the connection.
func asNobody(script string) func([]string, io.Writer) (*process.Process, func() error, error) {
	return func(env []string, output io.Writer) (*process.Process, func() error, error) {
		cmd := exec.Command("bash", "-c", `connect() { read -r < /dev/tcp/127.0.0.1/$1; }; `+script)
		cmd.Env, cmd.Dir, cmd.Stdout = env, "/", output
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
		if err := cmd.Start(); err != nil {
			return nil, nil, err
		}
		p := &process.Process{Done: make(chan struct{})}
		go func() {
			_ = cmd.Wait() // State has the result
			p.State = cmd.ProcessState
			close(p.Done)
		}()
		return p, func() error {
			_ = cmd.Process.Kill() // it may have exited
			<-p.Done
			return nil
		}, nil
	}
}

func TestACommandOfAnotherUserIsExplained(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can be another user")
	}
	const cause = `\. The check has refused connections of the user ID 65534, .* --user 0`
	for script, want := range map[string]string{
		"while :; do connect $DAPR_GRPC_PORT; done": "^the command has connected no workflow worker" + cause,
		"while :; do connect $DAPR_HTTP_PORT; done": "^the command has connected no workflow worker" + cause,
		"connect $DAPR_GRPC_PORT; exit 7":           "^the command has exited with code 7 before it has connected a workflow worker" + cause,
		"exit 7":                                    "^the command has exited with code 7 before it has connected a workflow worker$",
	} {
		source := Source{Instances: make([]Instance, 1)}
		_, err := Run(t.Context(), source, "127.0.0.1:0", onThisMachine(asNobody(script)), Options{StartTimeout: 20 * time.Second, Progress: func(int, int, int) {}})
		require.Error(t, err)
		require.Regexp(t, want, err.Error(), script)
	}
}
