package faults

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/counters"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/flows"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

const (
	connectionString = "host=database user=postgres sslmode=disable"

	configuration = `apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: daprsystem}
spec:
  mtls: {enabled: true}
  nameResolution: {component: dns, configuration: {template: "{{.ID}}-dapr:{{.Port}}"}}
`
	broker = `apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: broker}
spec: {type: pubsub.redis, version: v1, metadata: [{name: redisHost, value: "broker:6379"}]}
`
)

// cluster has a host for each program. The flags are the defaults, and the names resolve as in Kubernetes.
type cluster struct {
	*network
	control                *rig.Cluster
	client                 *http.Client
	database               *database
	placements, schedulers []*host
	// replicas are the sidecars of the app "shop". The sidecar front has no app, and invokes that one.
	replicas []*host
	front    *host

	history    counters.History
	deliveries deliveries
	// While closesConnections is set, the apps close each connection after its response.
	closesConnections atomic.Bool
	// restoreDescriptors ends the fault of exhaustDescriptors.
	restoreDescriptors func()
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{network: newNetwork(t), client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 16}}}
	c.control = &rig.Cluster{T: t, Client: c.client}
	sentry, redis := c.add("sentry", ""), c.add("broker", "")
	c.front = c.add("front", "")
	for i := range 3 {
		c.placements = append(c.placements, c.add(fmt.Sprint("placement-", i), ""))
		if i < 2 || !onPostgreSQL() {
			c.schedulers = append(c.schedulers, c.add(fmt.Sprint("scheduler-", i), ""))
		}
		c.replicas = append(c.replicas, c.add(fmt.Sprint("shop-", i), "shop-dapr"))
	}
	c.database = newDatabase(c.network)
	redis.Process = rig.Run(t, redis.command("redis-server", "--protected-mode", "no", "--save", ""))

	config, credentials := c.write("config.yaml", configuration), t.TempDir()
	sentry.Process = rig.Run(t, sentry.command(program("controlplane"), "sentry", "--config", config, "--issuer-credentials", credentials, "--listen-address", "0.0.0.0"))
	sentry.Process.WaitLog("dapr-sentry is listening")
	roots := filepath.Join(credentials, "ca.crt")
	for i := range 3 {
		c.control.Placements = append(c.control.Placements, c.startService(c.placements[i], roots, "placement",
			"--initial-cluster", "placement-0=placement-0:8201,placement-1=placement-1:8201,placement-2=placement-2:8201"))
	}
	var schedulers []string
	for _, h := range c.schedulers {
		schedulers = append(schedulers, h.Name+":50006")
		// With PostgreSQL, the list only gives each replica its host name, as in the chart.
		args := []string{"--etcd-initial-cluster", "scheduler-0=https://scheduler-0:2380,scheduler-1=https://scheduler-1:2380,scheduler-2=https://scheduler-2:2380"}
		if onPostgreSQL() {
			args = append(args, "--postgresql-connection-string-file", c.write("connection", connectionString))
		} else {
			args = append(args, "--etcd-data-dir", t.TempDir())
		}
		c.control.Schedulers = append(c.control.Schedulers, c.startService(h, roots, "scheduler", args...))
	}
	c.control.PlacementLeader()
	c.control.SchedulerLeader()

	c.startSidecar(c.front, roots, "--app-id", "front", "--config", config)
	resources := c.write("resources.yaml", rig.ActorStore("postgresql", "connectionString", connectionString)+"---\n"+broker)
	for _, h := range c.replicas {
		c.startReplica(h, roots, "--app-id", "shop", "--config", config, "--resources-path", filepath.Dir(resources),
			"--placement-host-address", "placement-0:50005,placement-1:50005,placement-2:50005",
			"--scheduler-host-address", strings.Join(schedulers, ","))
	}
	c.awaitHealth()
	return c
}

func program(name string) string { return filepath.Join(os.Getenv(programsVariable), name) }

// write returns the path of a file in a new directory.
func (c *cluster) write(name, content string) string {
	c.t.Helper()
	path := filepath.Join(c.t.TempDir(), name)
	require.NoError(c.t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func (c *cluster) startService(h *host, roots, role string, args ...string) *rig.Node {
	args = append([]string{program("controlplane"), role, "--id", h.Name, "--tls-enabled", "--sentry-address", "sentry:50001", "--trust-anchors-file", roots}, args...)
	h.URL = "http://" + h.console() + ":9090/metrics"
	h.Start = func() { h.Process = rig.Run(c.t, h.command(args...)) }
	h.Start()
	return &h.Node
}

func (c *cluster) startSidecar(h *host, roots string, args ...string) {
	c.t.Helper()
	anchors, err := os.ReadFile(roots)
	require.NoError(c.t, err)
	cmd := h.command(append([]string{program("daprd-all"), "--enable-mtls", "--sentry-address", "sentry:50001", "--dapr-internal-grpc-port", "50002"}, args...)...)
	cmd.Env = append(cmd.Env, "DAPR_TRUST_ANCHORS="+string(anchors))
	h.URL = "http://" + h.console() + ":3500"
	h.Process = rig.Run(c.t, cmd)
}

// startReplica starts a sidecar with its app and its worker for workflows.
func (c *cluster) startReplica(h *host, roots string, args ...string) {
	h.Start = func() { // the app begins anew with its sidecar
		c.startSidecar(h, roots, append([]string{"--app-channel-address", router, "--app-port", c.serveApp(h)}, args...)...)
	}
	h.Start()
	var worker sync.WaitGroup
	worker.Go(func() {
		if err := flows.Work(c.t.Context(), h.console()+":50001", io.Discard); c.t.Context().Err() == nil {
			assert.NoError(c.t, err)
		}
	})
	c.t.Cleanup(worker.Wait)
}

// serveApp returns the port of a new app for the host's sidecar.
func (c *cluster) serveApp(h *host) string {
	c.t.Helper()
	actors := (&counters.App{Host: h.Name, Sidecar: "http://" + h.console() + ":3500", Client: c.client, History: &c.history}).Handler()
	mux := http.NewServeMux()
	mux.Handle("/", actors)
	mux.HandleFunc("PUT /actors/Counter/{id}/method/remind/{name}", func(w http.ResponseWriter, r *http.Request) {
		name := r.PathValue("name") // the next mux replaces the values
		turn := httptest.NewRecorder()
		actors.ServeHTTP(turn, r)
		if turn.Code == http.StatusOK {
			c.deliveries.arrive(name)
		}
		w.WriteHeader(turn.Code)
	})
	mux.HandleFunc("GET /dapr/subscribe", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `[{"pubsubname":"broker","topic":"orders","route":"/orders"}]`)
	})
	mux.HandleFunc("POST /orders", func(w http.ResponseWriter, r *http.Request) {
		var event struct{ Data string }
		if err := json.NewDecoder(r.Body).Decode(&event); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		c.deliveries.arrive(event.Data)
	})
	mux.HandleFunc("POST /job/{name}", func(w http.ResponseWriter, r *http.Request) {
		name := r.PathValue("name")
		if strings.HasPrefix(name, burstPrefix) {
			if saved := c.save(h, name); saved.Status != http.StatusNoContent {
				http.Error(w, "the save has failed", http.StatusInternalServerError)
				return
			}
		}
		c.deliveries.arrive(name)
	})
	mux.HandleFunc("POST /echo", func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) })

	listener, err := net.Listen("tcp", router+":0")
	require.NoError(c.t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c.closesConnections.Load() {
			w.Header().Set("Connection", "close")
		}
		mux.ServeHTTP(w, r)
	})}}
	server.Start()
	c.t.Cleanup(server.Close)
	return strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
}

// awaitHealth waits until all sidecars are ready, and all replicas of the control plane know a leader.
func (c *cluster) awaitHealth() {
	c.t.Helper()
	eventually.NoError(c.t, *patience, func() error {
		for _, h := range slices.Concat(c.placements, c.schedulers, c.replicas, []*host{c.front}) {
			require.True(c.t, h.Process.Running(), "the program of %s has ended", h.Name)
			url := h.URL + "/v1.0/healthz"
			if h != c.front && !slices.Contains(c.replicas, h) {
				url = "http://" + h.console() + ":8080/healthz"
			}
			response, err := rig.Request(c.client, http.MethodGet, url, "")
			if err != nil || response.Status >= http.StatusMultipleChoices {
				return errors.Join(fmt.Errorf("%s is not healthy: %s", h.Name, response.Body), err)
			}
		}
		return nil
	})
}

func (c *cluster) placementLeader() *host {
	return c.placements[slices.Index(c.control.Placements, c.control.PlacementLeader())]
}

func (c *cluster) schedulerLeader() *host {
	return c.schedulers[slices.Index(c.control.Schedulers, c.control.SchedulerLeader())]
}
