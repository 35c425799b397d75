package recipes

import (
	"encoding/json"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// A service is a part of the output of "docker compose config".
type service struct {
	Image, Restart      string
	Entrypoint, Command []string
	Environment         map[string]string
	WorkingDir          string                                `json:"working_dir"`
	DependsOn           map[string]struct{ Condition string } `json:"depends_on"`
	Healthcheck         struct{ Test []string }
	Ports               []struct {
		HostIP    string `json:"host_ip"`
		Published string
		Target    int
	}
	Volumes []struct{ Type, Source, Target string }
}

// postgresCommand does what the entrypoint of PostgreSQL's image does.
const postgresCommand = `export PGDATA=/var/lib/postgresql/data
	as="setpriv --reuid postgres --regid postgres --clear-groups"
	if [ ! -e $PGDATA/PG_VERSION ]; then
		chown postgres $PGDATA
		echo "$POSTGRES_PASSWORD" >/tmp/password
		$as initdb --no-sync --encoding UTF8 --pwfile /tmp/password
		echo host all all all scram-sha-256 >>$PGDATA/pg_hba.conf
	fi
	exec $as postgres -h '*' -k /tmp`

// A project runs the services of a Compose file.
type project struct {
	*network
	Services   map[string]service
	containers map[string]*container
	// addresses has the address of each service, for its published ports.
	addresses sync.Map
}

func newProject(t *testing.T, bin, dir string) *project {
	t.Helper()
	p := &project{network: newNetwork(t), containers: map[string]*container{}}
	config := sh(t, dir, `env -i HOME="$PWD" "$1" config --format json`, inRepository(t, ".cache/bin/docker-compose"))
	require.NoError(t, json.Unmarshal([]byte(config), p), config)
	runtime, debian := runtimeImage(t, bin), debianImage(t)
	require.NoError(t, os.WriteFile(debian.dir+"/opt/go", []byte("#!/bin/sh\nexec \"${2%main.go}prices\"\n"), 0o755)) // it is compiled
	for name, s := range p.Services {
		require.Equal(t, "unless-stopped", s.Restart, name)
		c := &container{name: name, image: debian, command: slices.Concat(s.Entrypoint, s.Command)}
		switch {
		case strings.HasSuffix(s.Image, "/dapr:edge"):
			c.image = runtime
		case strings.HasPrefix(s.Image, "postgres:"):
			c.command = []string{"sh", "-ec", postgresCommand}
		}
		if s.WorkingDir != "" {
			c.image.WorkingDir = s.WorkingDir
		}
		for key, value := range s.Environment {
			c.env = append(c.env, key+"="+value)
		}
		for _, v := range s.Volumes {
			m := mount{"--bind -r", v.Source, v.Target}
			if v.Type == "volume" { // a new one is a copy of the image's directory
				m = mount{"--bind", newDir(t), v.Target}
				sh(t, m.source, `[ ! -d "$1" ] || cp -a "$1/." .`, c.image.dir+v.Target)
			}
			c.mounts = append(c.mounts, m)
		}
		for _, port := range s.Ports {
			p.publish(net.JoinHostPort(port.HostIP, port.Published), name, port.Target)
		}
		p.containers[name] = c
	}
	return p
}

// publish forwards an address of this machine to an HTTP port of a service.
func (p *project) publish(address, name string, port int) {
	p.t.Helper()
	l, err := net.Listen("tcp", address)
	require.NoError(p.t, err)
	server := &http.Server{Handler: &httputil.ReverseProxy{
		Transport: &http.Transport{DisableKeepAlives: true}, ErrorLog: log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			host, _ := p.addresses.Load(name)
			r.SetURL(&url.URL{Scheme: "http", Host: net.JoinHostPort(host.(string), strconv.Itoa(port))})
		},
	}}
	go server.Serve(l)
	p.t.Cleanup(func() { server.Close() })
}

// restart starts a service without its dependencies, as its restart policy does.
func (p *project) restart(name string) {
	p.t.Helper()
	p.addresses.Store(name, p.start(p.containers[name]).address)
}

// up starts a service after its dependencies, and waits for its health check.
func (p *project) up(name string) {
	p.t.Helper()
	c, s := p.containers[name], p.Services[name]
	if c.Process != nil && c.Running() {
		return
	}
	for _, dependency := range slices.Sorted(maps.Keys(s.DependsOn)) {
		p.up(dependency)
	}
	p.restart(name)
	if check := s.Healthcheck.Test; check != nil {
		eventually.NoError(p.t, patience, func() error {
			require.True(p.t, c.Running(), "%s has ended", name)
			_, err := c.exec(check[1:]...)
			return err
		})
	}
}

// awaitReplicas waits until each replica works, because the other one would hide its failure.
func (p *project) awaitReplicas() {
	p.t.Helper()
	for _, name := range []string{"shop-1", "shop-2"} {
		eventually.NoError(p.t, patience, func() error {
			if !p.containers[name].Running() { // the worker of the JavaScript SDK exits without its sidecar
				p.restart(name)
			}
			return call(p.containers[name+"-dapr"].address, "metadata", "", `"connectedWorkers":1`)
		})
	}
	for name, c := range p.containers {
		require.True(p.t, c.Running(), "%s has ended by itself", name)
		if strings.HasSuffix(name, "-dapr") {
			await(p.t, c.address, "healthz", "", "")
		}
	}
}

func TestCompose(t *testing.T) {
	bin := prepare(t)
	dir := copySample(t)
	require.NoError(t, os.WriteFile(dir+"/.env", []byte("POSTGRES_PASSWORD=secret\nDAPR_API_TOKEN="+token+"\n"), 0o600))
	p := newProject(t, bin, dir)
	names := slices.Sorted(maps.Keys(p.Services))
	for _, name := range names {
		p.up(name)
	}
	p.awaitReplicas()

	c := &customer{t: t}
	for _, name := range names {
		c.survives("kill "+name, func() {
			p.containers[name].end(syscall.SIGKILL)
			p.restart(name)
			p.awaitReplicas()
		})
	}
	// After a reboot, the engine ignores depends_on, and the services get each other's addresses.
	c.survives("restart all, with only their volumes", func() {
		for _, each := range p.containers {
			each.end(syscall.SIGKILL)
			each.dir = ""
		}
		for _, name := range slices.Backward(names) {
			p.restart(name)
		}
		p.awaitReplicas()
	})
	c.awaitReceipts(0)

	out := sh(t, dir, `export HOME=$PWD PATH=$1:$PATH; `+commandsOf(t, "Use the apps"), bin)
	require.Contains(t, out, "prices")
	require.Regexp(t, `order-\d+ +COMPLETED`, out)
	await(t, "127.0.0.1", "invoke/payment/method/receipts/a1", "", `"total": 15,`)
}
