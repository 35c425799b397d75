package main

import (
	"context"
	_ "embed"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
)

//go:embed peers.mjs
var peerApp []byte

//go:embed peers-temporal.mjs
var temporalWorkflow []byte

// peerPackages are on npm. The last one has only the program of Restate's server.
var peerPackages = []string{
	"@dapr/dapr@3.18.0", "@dbos-inc/dbos-sdk@5.3.0", "@restatedev/restate-sdk@1.17.2",
	"@temporalio/client@1.28.0", "@temporalio/worker@1.28.0", "@temporalio/workflow@1.28.0", restatePackage + "@1.8.1",
}

var restatePackage = "@restatedev/restate-server-linux-" + strings.Replace(runtime.GOARCH, "amd64", "x64", 1)

// installPeers installs the packages and the app in the directory of -peers.
func (b *bench) installPeers(ctx context.Context) error {
	fmt.Fprintf(b.progress, "installing with npm, into %s: %s\n", b.peers, strings.Join(peerPackages, " "))
	if err := os.MkdirAll(b.peers, 0o750); err != nil {
		return err
	}
	// Scripts of packages could report the installation to their makers.
	args := []string{"install", "--prefix", b.peers, "--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"}
	if output, err := command(ctx, "npm", append(args, peerPackages...)...).CombinedOutput(); err != nil {
		return fmt.Errorf("npm install: %w\n%s", err, output)
	}
	if err := os.WriteFile(filepath.Join(b.peers, "peers-temporal.mjs"), temporalWorkflow, 0o600); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(b.peers, "peers.mjs"), peerApp, 0o600)
}

// contenders starts those whose titles match -only. Each has its own app and its own database.
func (b *bench) contenders(ctx context.Context, other *bench) (started []*contender, err error) {
	if err := b.installPeers(ctx); err != nil {
		return nil, err
	}
	type entry struct {
		contender
		start func(context.Context, *contender) error
	}
	const ours, others = "ours on SQLite", "the other build on SQLite"
	entries := []entry{
		{contender{title: "ours after dapr init", peer: restateTitle, goal: 0.9, traced: true, untraced: ours}, b.oursOnSQLite("")},
		{contender{title: ours, peer: restateTitle, goal: 0.5}, b.oursOnSQLite("")},
		{contender{title: "ours on SQLite, commits not synced", peer: restateTitle}, b.oursOnSQLite(unsynced)},
		{contender{title: restateTitle}, b.startRestate},
		{contender{title: "Temporal's development server", peer: restateTitle}, b.startTemporal},
		{contender{title: "ours on PostgreSQL", peer: dbosTitle, goal: 0.6}, b.oursOnPostgres},
		{contender{title: dbosTitle}, b.startDBOS},
	}
	if other != nil {
		entries = append(entries,
			entry{contender{title: "the other build after dapr init", peer: restateTitle, traced: true, untraced: others}, other.oursOnSQLite("")},
			entry{contender{title: others, peer: restateTitle}, other.oursOnSQLite("")},
			entry{contender{title: "the other build on PostgreSQL", peer: dbosTitle}, other.oursOnPostgres})
	}
	for _, e := range entries {
		if !b.only.MatchString(e.title) {
			continue
		}
		fmt.Fprintln(b.progress, "starting", e.title)
		if err := e.start(ctx, &e.contender); err != nil {
			return nil, fmt.Errorf("%s: %w", e.title, err)
		}
		started = append(started, &e.contender)
	}
	return started, nil
}

// oursOnSQLite takes the end of the connection string.
func (b *bench) oursOnSQLite(options string) func(context.Context, *contender) error {
	return func(ctx context.Context, c *contender) error {
		appID := "bench-sqlite"
		switch {
		case c.traced:
			appID += "-traced"
		case options == unsynced:
			appID += "-unsynced"
		}
		metadata := defaultStore(filepath.Join(b.home, appID+".db") + options)
		return b.startOurs(ctx, c, appID, "state.sqlite", metadata)
	}
}

func (b *bench) oursOnPostgres(ctx context.Context, c *contender) error {
	url, err := b.startPostgres(ctx, c)
	if err != nil {
		return err
	}
	return b.startOurs(ctx, c, "bench-postgresql", "state.postgresql", map[string]string{"connectionString": url})
}

func (b *bench) startOurs(ctx context.Context, c *contender, appID, storeType string, metadata map[string]string) error {
	service, env, err := b.localService(ctx, appID)
	if err != nil {
		return err
	}
	metadata["actorStateStore"] = "true"
	store, err := b.component("statestore", storeType, metadata)
	if err != nil {
		return err
	}
	args := []string{"--resources-path", store}
	if c.traced {
		if c.collector, err = startCollector(ctx, filepath.Join(b.home, appID)); err != nil {
			return err
		}
		configuration, err := b.tracing(c.collector)
		if err != nil {
			return err
		}
		args = append(args, "--config", configuration)
	}
	sidecar, _, err := b.sidecarOf(ctx, b.daprd, env, appID, args...)
	if _, err = b.keep(sidecar, err); err != nil {
		return err
	}
	c.engine = []*process{sidecar, service}
	return b.startApp(ctx, c, "dapr", sidecar.grpc)
}

// startCollector makes the local service of a directory collect traces, as "dapr run" does, and returns the address.
func startCollector(ctx context.Context, directory string) (string, error) {
	service, err := localservice.Read(directory)
	if err != nil {
		return "", err
	}
	ports, err := freePorts(1)
	if err != nil {
		return "", err
	}
	if _, err := service.Use(ctx); err != nil { // Without a user, the service closes the collector.
		return "", err
	}
	return "127.0.0.1:" + ports[0], service.Call(ctx, http.MethodPut, "/traces/"+ports[0], nil)
}

func (b *bench) startDBOS(ctx context.Context, c *contender) error {
	url, err := b.startPostgres(ctx, c)
	if err != nil {
		return err
	}
	err = b.startApp(ctx, c, "dbos", url)
	c.engine = []*process{c.app}
	return err
}

func (b *bench) startRestate(ctx context.Context, c *contender) error {
	ports, err := freePorts(3)
	if err != nil {
		return err
	}
	node, ingress, admin := "127.0.0.1:"+ports[0], "127.0.0.1:"+ports[1], "127.0.0.1:"+ports[2]
	cmd := command(ctx, filepath.Join(b.peers, "node_modules", restatePackage, "bin", "restate-server"),
		"--base-dir", filepath.Join(b.home, "restate"), "--listen-mode", "tcp", "--bind-ip", "127.0.0.1", "--advertised-host", "127.0.0.1",
		"--bind-address", node, "--advertised-address", "http://"+node, "--log-filter", "warn", "--no-logo")
	cmd.Env = []string{"RESTATE_DISABLE_TELEMETRY=true", "RESTATE_INGRESS__BIND_ADDRESS=" + ingress, "RESTATE_ADMIN__BIND_ADDRESS=" + admin}
	server, err := b.keep(start(cmd, ingress))
	if err != nil {
		return err
	}
	if err := server.wait(ctx, func(ctx context.Context) bool {
		_, err := fetch(ctx, "http://"+admin+"/health")
		return err == nil && server.listens(ctx)
	}); err != nil {
		return server.failed("wait for the server", err)
	}
	c.engine = []*process{server}
	return b.startApp(ctx, c, "restate", ingress, admin)
}

// startTemporal starts the server with its data in an SQLite file, because it would keep them in memory by default.
func (b *bench) startTemporal(ctx context.Context, c *contender) error {
	program, err := exec.LookPath("temporal")
	if err != nil {
		return fmt.Errorf("%w: install Temporal's CLI, which conda-forge has as temporalio-cli, or select other engines with -only", err)
	}
	ports, err := freePorts(1)
	if err != nil {
		return err
	}
	cmd := command(ctx, program, "server", "start-dev", "--headless", "--ip", "127.0.0.1", "--port", ports[0], "--log-level", "error",
		"--db-filename", filepath.Join(b.home, "temporal.db"), "--dynamic-config-value", "frontend.enableServerVersionCheck=false")
	cmd.Env = []string{"HOME=" + b.home}
	server, err := b.keep(start(cmd, "127.0.0.1:"+ports[0]))
	if err != nil {
		return err
	}
	if err := server.wait(ctx, server.listens); err != nil {
		return server.failed("wait for the server", err)
	}
	c.engine = []*process{server}
	return b.startApp(ctx, c, "temporal", server.addr)
}

func (b *bench) startApp(ctx context.Context, c *contender, engine string, args ...string) error {
	ports, err := freePorts(1)
	if err != nil {
		return err
	}
	cmd := command(ctx, "node", append([]string{"peers.mjs", engine, strconv.Itoa(shortChain), ports[0]}, args...)...)
	cmd.Dir = b.peers
	cmd.Env = []string{"NODE_ENV=production", "RESTATE_LOGGING=ERROR"} // no variable of the user names a server
	if c.app, err = b.keep(start(cmd, "127.0.0.1:"+ports[0])); err != nil {
		return err
	}
	if err := c.app.wait(ctx, c.app.listens); err != nil {
		return c.app.failed("wait for the app", err)
	}
	return nil
}

// startPostgres gives a contender a server with the default settings, so each commit is synced. It returns the URL.
func (b *bench) startPostgres(ctx context.Context, c *contender) (string, error) {
	initdb, err := exec.LookPath("initdb")
	if debian, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb"); len(debian) > 0 {
		initdb, err = debian[len(debian)-1], nil
	}
	if err != nil {
		return "", fmt.Errorf("%w: run make deps", err)
	}
	ports, err := freePorts(1)
	if err != nil {
		return "", err
	}
	data, err := os.MkdirTemp(b.home, "postgres")
	if err != nil {
		return "", err
	}
	create := command(ctx, initdb, "--pgdata", data, "--username", "postgres", "--auth", "trust", "--encoding", "UTF8", "--locale", "C", "--no-sync")
	serve := command(ctx, filepath.Join(filepath.Dir(initdb), "postgres"), "-D", data, "-p", ports[0],
		"-c", "listen_addresses=127.0.0.1", "-c", "unix_socket_directories=")
	if err := withoutRoot("postgres", data, create, serve); err != nil {
		return "", err
	}
	if output, err := create.CombinedOutput(); err != nil {
		return "", fmt.Errorf("initdb: %w\n%s", err, output)
	}
	server, err := b.keep(start(serve, ""))
	if err != nil {
		return "", err
	}
	url := "postgres://postgres@127.0.0.1:" + ports[0] + "/postgres?sslmode=disable"
	if err := server.wait(ctx, func(ctx context.Context) bool {
		conn, err := pgx.Connect(ctx, url)
		return err == nil && conn.Close(ctx) == nil
	}); err != nil {
		return "", server.failed("wait for PostgreSQL", err)
	}
	c.database = []*process{server}
	return url, nil
}
