package main

import (
	"context"
	"os"
	"path/filepath"
)

// services are placement and the scheduler, with the environment variable or the flags by which a sidecar finds them.
type services struct {
	processes []*process
	env       string
	flags     []string
}

// and returns the processes whose CPU time counts for a call through the sidecars.
func (s services) and(sidecars ...*process) []*process { return append(sidecars, s.processes...) }

// sidecarWith starts a sidecar that uses the services and runs until the end.
func (b *bench) sidecarWith(ctx context.Context, s services, appID string, args ...string) (*process, error) {
	p, _, err := b.sidecarOf(ctx, b.daprd, s.env, appID, append(args, s.flags...)...)
	return b.keep(p, err)
}

// isDapr reports whether the sidecar's directory has Dapr's scheduler in place of our control plane.
func (b *bench) isDapr() bool {
	_, ours := os.Stat(b.controlplane())
	_, theirs := os.Stat(b.beside("scheduler"))
	return ours != nil && theirs == nil
}

// startServices starts the services that belong to the sidecar's build, with their data in a directory with the name.
func (b *bench) startServices(ctx context.Context, name string) (services, error) {
	if !b.isDapr() {
		p, env, err := b.localService(ctx, name)
		return services{processes: []*process{p}, env: env}, err
	}
	ports, err := freePorts(9)
	if err != nil {
		return services{}, err
	}
	placement, err := b.startDaprService(ctx, "placement", ports[0:3], "--initial-cluster", "dapr-placement-0=127.0.0.1:"+ports[3])
	if err != nil {
		return services{}, err
	}
	scheduler, err := b.startDaprService(ctx, "scheduler", ports[4:7], "--override-broadcast-host-port", "127.0.0.1:"+ports[4],
		"--etcd-data-dir", filepath.Join(b.home, name), "--etcd-client-listen-address", "127.0.0.1", "--etcd-client-port", ports[7],
		"--etcd-initial-cluster", "dapr-scheduler-server-0=http://127.0.0.1:"+ports[8])
	if err != nil {
		return services{}, err
	}
	return services{
		processes: []*process{placement, scheduler},
		flags:     []string{"--placement-host-address", placement.addr, "--scheduler-host-address", scheduler.addr},
	}, nil
}

// startDaprService starts a program of Dapr with the ports for its API, its health and its metrics.
func (b *bench) startDaprService(ctx context.Context, program string, ports []string, args ...string) (*process, error) {
	cmd := command(ctx, b.beside(program), append(args,
		"--listen-address", "127.0.0.1", "--port", ports[0],
		"--healthz-listen-address", "127.0.0.1", "--healthz-port", ports[1],
		"--metrics-listen-address", "127.0.0.1", "--metrics-port", ports[2])...)
	cmd.Env = append(os.Environ(), "HOME="+b.home, "DAPR_HOST_IP=127.0.0.1")
	p, err := b.keep(start(cmd, "127.0.0.1:"+ports[0]))
	if err != nil {
		return nil, err
	}
	if err := p.wait(ctx, p.listens); err != nil {
		return nil, p.failed("wait for Dapr's "+program, err)
	}
	return p, nil
}
