package testworld

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/runner"
)

// Launch starts the command of a sealed run with more variables. It gets a free APP_PORT, which its sidecar does not
// call. Call kill, also if the command has ended: it ends all processes that the command has started.
type Launch func(env []string, output io.Writer) (p *process.Process, kill func() error, err error)

func (r *testRun) drive(ctx context.Context) error {
	port, err := r.reservePort()
	if err != nil {
		return err
	}
	members := r.group.Members()
	own := members[slices.IndexFunc(members, func(m runner.Member) bool { return m.AppID == r.o.AppID })]
	return r.o.Drive(ctx, loopback(own.GRPCPort), func(env []string, output io.Writer) (*process.Process, func() error, error) {
		supervisor, err := process.NewSupervisor(process.NewFootprint(r.layout.Instances(), 0, nil), r.session)
		if err != nil {
			return nil, nil, err
		}
		cmd := exec.Command(r.o.Command[0], r.o.Command[1:]...)
		cmd.Env = slices.Concat(own.Env, []string{"APP_PORT=" + strconv.Itoa(port)}, env)
		p, err := process.Launch(supervisor, process.AppPart, cmd, output, nil)
		if err != nil {
			return nil, nil, errors.Join(fmt.Errorf("start the command: %w", err), supervisor.Close())
		}
		return p, func() error {
			noGrace, cancel := context.WithCancel(ctx)
			cancel()
			defer p.Drain()
			return errors.Join(supervisor.End(noGrace), supervisor.Close())
		}, nil
	})
}
