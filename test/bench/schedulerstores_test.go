package main

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const (
	jobCallers    = 32
	databaseDelay = 2 * time.Millisecond
	etcdStore     = "etcd"
)

var failoverJobs = flag.Int("failover-jobs", 100_000, "the number of jobs in BenchmarkSchedulerFailover")

// jobCluster is the replicas of a scheduler, and a sidecar whose app notes the firings.
type jobCluster struct {
	replicas []*process
	metrics  []string // the URL for each replica
	sidecar  *process

	created, fired atomic.Int64
	firedNames     sync.Map
}

// startJobCluster starts schedulers on postgresStore or etcdStore. The members of etcd have no delay between them.
func startJobCluster(ctx context.Context, b *testing.B, run *bench, store string, replicas int) *jobCluster {
	b.Helper()
	var flags, peers, addresses []string
	if store == postgresStore {
		direct, err := run.startPostgres(ctx, new(contender))
		require.NoError(b, err)
		address, err := url.Parse(direct)
		require.NoError(b, err)
		cable := servers.NewCable(b, address.Host)
		cable.SetDelay(databaseDelay)
		address.Host = cable.Address
		file := filepath.Join(run.home, "connection")
		require.NoError(b, os.WriteFile(file, []byte(address.String()), 0o600))
		flags = []string{"--postgresql-connection-string-file", file}
	}
	free, err := freePorts(4 * replicas)
	require.NoError(b, err)
	ports := slices.Collect(slices.Chunk(free, 4))
	for i, own := range ports {
		peers = append(peers, fmt.Sprintf("s%d=http://127.0.0.1:%s", i, own[2]))
		addresses = append(addresses, "127.0.0.1:"+own[1])
	}
	c := new(jobCluster)
	for i, own := range ports {
		p, err := run.scheduler(ctx, own, append(flags, fmt.Sprint("--id=s", i), "--metrics-port", own[3], "--etcd-initial-cluster", strings.Join(peers, ","))...)
		require.NoError(b, err)
		c.replicas = append(c.replicas, p)
		c.metrics = append(c.metrics, "http://127.0.0.1:"+own[3]+"/metrics")
	}
	c.leader(ctx, b)

	mux := http.NewServeMux()
	mux.HandleFunc("POST /job/{name}", func(_ http.ResponseWriter, r *http.Request) {
		if _, repeated := c.firedNames.Swap(r.PathValue("name"), true); !repeated {
			c.fired.Add(1)
		}
	})
	app := httptest.NewServer(mux)
	b.Cleanup(app.Close)
	c.sidecar, err = run.sidecarWith(ctx, services{}, strings.ToLower(store),
		"--app-port", strconv.Itoa(freeport.Port(app.Listener)), "--scheduler-host-address", strings.Join(addresses, ","))
	require.NoError(b, err)
	return c
}

func (c *jobCluster) leader(ctx context.Context, b *testing.B) *process {
	b.Helper()
	var i int
	eventually.True(b, func() bool {
		i = slices.IndexFunc(c.metrics, func(url string) bool {
			text, _ := fetch(ctx, url) // a replica may still be starting
			return strings.Contains(text, "\ndapr_scheduler_leader 1\n")
		})
		return i >= 0
	}, "a scheduler leads")
	return c.replicas[i]
}

// createAndFire creates jobs that are due at once, waits until each has fired, and returns their number per second.
func (c *jobCluster) createAndFire(ctx context.Context, b *testing.B, d time.Duration) float64 {
	b.Helper()
	before := c.created.Load()
	began := time.Now()
	_, err := send(ctx, connectEach(c.sidecar.addr, http.StatusNoContent, func(buffer []byte) []byte {
		return appendPost(buffer, c.sidecar.addr, "/v1.0/jobs/"+instanceID(c.created.Add(1)), `{"dueTime":"0s","data":`+value+`}`)
	}), jobCallers, d)
	require.NoError(b, err)
	eventually.True(b, func() bool { return c.fired.Load() == c.created.Load() }, "all jobs have fired")
	return float64(c.created.Load()-before) / time.Since(began).Seconds()
}

// BenchmarkSchedulerThroughput compares the scheduler on a distant PostgreSQL with that on the embedded etcd.
func BenchmarkSchedulerThroughput(b *testing.B) {
	for _, size := range []struct {
		name             string
		postgresql, etcd int
	}{{"single", 1, 1}, {"available", 2, 3}} {
		b.Run(size.name, func(b *testing.B) {
			withBuild(b, *currentPrograms, func(ctx context.Context, run *bench) {
				clusters := []*jobCluster{startJobCluster(ctx, b, run, postgresStore, size.postgresql), startJobCluster(ctx, b, run, etcdStore, size.etcd)}
				for _, c := range clusters {
					c.createAndFire(ctx, b, warmUp)
				}
				var rates [2][]float64
				for range max(run.duration/run.turn, 1) {
					for i, c := range clusters {
						rates[i] = append(rates[i], c.createAndFire(ctx, b, run.turn))
					}
				}
				reportRates(b, "jobs", etcdStore, [2]float64{median(rates[0]), median(rates[1])}, 1)
			})
		})
	}
}

// BenchmarkSchedulerFailover kills the leader, and measures the time until the app gets the next firing.
func BenchmarkSchedulerFailover(b *testing.B) {
	for store, replicas := range map[string]int{postgresStore: 2, etcdStore: 3} {
		b.Run(store, func(b *testing.B) {
			withBuild(b, *currentPrograms, func(ctx context.Context, run *bench) {
				c := startJobCluster(ctx, b, run, store, replicas)
				run.reminders = *failoverJobs
				require.NoError(b, run.importReminders(ctx, adminOf(b, c.leader(ctx, b))))
				// The job is due after the kill, so that only the next leader can fire it.
				leader := c.leader(ctx, b)
				create, err := post(c.sidecar.addr, "/v1.0/jobs/probe", `{"dueTime":"2s"}`, http.StatusNoContent)(ctx, 0)
				require.NoError(b, err)
				require.NoError(b, create())
				require.NoError(b, leader.cmd.Process.Kill())
				killed := time.Now()
				require.Zero(b, c.fired.Load())
				eventually.True(b, func() bool { return c.fired.Load() > 0 }, "firing resumes")
				b.ReportMetric(time.Since(killed).Seconds(), "s-until-firing(goal:≤10)")

				kept := 0
				for record, err := range schedulerapi.All(ctx, adminOf(b, c.leader(ctx, b)), schedulerapi.ListRequest{}) {
					require.NoError(b, err)
					if record.Key.ActorType != "" {
						kept++
					}
				}
				require.Equal(b, *failoverJobs, kept)
			})
		})
	}
}

func adminOf(b *testing.B, scheduler *process) schedulerapi.Admin {
	b.Helper()
	conn, err := grpc.NewClient(scheduler.addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(b, err)
	b.Cleanup(func() { conn.Close() })
	return schedulerapi.NewAdminClient(conn)
}
