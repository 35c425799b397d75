package dockerengine

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// Project is a Compose project. Its containers end with the engine.
type Project struct {
	engine *Engine
	dir    string
}

// Container is the state of a service's only container.
type Container struct {
	Running bool
	// Health is "starting", "healthy" or "unhealthy", or empty without a health check.
	Health string
	// Address is its IP address, for [Engine.Client]. It is empty if the container uses the network of another.
	Address string
	// Restarts counts the starts that its restart policy has caused.
	Restarts int

	pid int
}

// Up runs "docker compose up --wait" in a directory. Before that, it provides the images of the project that the engine
// lacks, so load or build all others first. If the test fails, its log gets the last lines of each service.
func (e *Engine) Up(tb testing.TB, dir string) *Project {
	tb.Helper()
	dir, err := filepath.Abs(dir)
	must(tb, err)
	p := &Project{engine: e, dir: dir}
	var config struct {
		Services map[string]struct {
			Image string
			Build any
		}
	}
	must(tb, json.Unmarshal([]byte(p.Compose(tb, "config", "--format", "json")), &config))
	for _, service := range config.Services {
		if service.Build == nil {
			e.Provide(tb, service.Image)
		}
	}
	tb.Cleanup(func() {
		if tb.Failed() {
			logs, err := p.TryCompose("logs", "--tail", "30", "--timestamps")
			tb.Log(logs, err)
		}
	})
	p.Compose(tb, "up", "--wait", "--wait-timeout", "300")
	return p
}

// Compose runs a command of "docker compose" that must succeed, and returns its standard output.
func (p *Project) Compose(tb testing.TB, args ...string) string {
	tb.Helper()
	out, err := p.TryCompose(args...)
	must(tb, err)
	return out
}

// TryCompose is [Project.Compose] for a command that may fail. The error has all of its output.
func (p *Project) TryCompose(args ...string) (string, error) {
	cmd := p.engine.client("docker", append([]string{"compose"}, args...)...)
	cmd.Dir = p.dir
	return output(cmd)
}

// Containers returns the containers by the names of their services.
func (p *Project) Containers(tb testing.TB) map[string]Container {
	tb.Helper()
	ids := strings.Fields(p.engine.Docker(tb, "ps", "--all", "--quiet", "--filter", "label=com.docker.compose.project.working_dir="+p.dir))
	var all []struct {
		RestartCount int
		State        struct {
			Status string
			Pid    int
			Health struct{ Status string }
		}
		Config          struct{ Labels map[string]string }
		NetworkSettings struct {
			Networks map[string]struct{ IPAddress string }
		}
	}
	must(tb, json.Unmarshal([]byte(p.engine.Docker(tb, slices.Concat([]string{"container", "inspect"}, ids)...)), &all))
	containers := map[string]Container{}
	for _, each := range all {
		c := Container{Running: each.State.Status == "running", Health: each.State.Health.Status, Restarts: each.RestartCount, pid: each.State.Pid}
		for _, network := range each.NetworkSettings.Networks {
			c.Address = network.IPAddress
		}
		containers[each.Config.Labels["com.docker.compose.service"]] = c
	}
	return containers
}

// Crash kills the first process of a service, and waits until its restart policy has started it again. After
// "docker kill", the engine would leave the container stopped.
func (p *Project) Crash(tb testing.TB, service string) {
	tb.Helper()
	before := p.Containers(tb)[service]
	if !before.Running {
		tb.Fatalf("the service %s does not run", service)
	}
	processes := fmt.Sprintf("--pid=/proc/%d/ns/pid_for_children", p.engine.pid)
	_, err := output(p.engine.client("nsenter", processes, "sh", "-c", "kill -9 "+strconv.Itoa(before.pid)))
	must(tb, err)
	eventually.True(tb, func() bool {
		after := p.Containers(tb)[service]
		return after.Running && after.Restarts > before.Restarts
	}, "the engine restarts %s", service)
}
