//go:build unix

package actors

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

const moveToPostgreSQL, moveToEtcd = "--move-jobs-to=postgresql", "--move-jobs-to=etcd"

// outdated is a part of the error with which a scheduler refuses a store that the jobs have left.
const outdated = "only an outdated or incomplete copy"

// databaseFlag returns the scheduler's flag for a connection string.
func databaseFlag(t *testing.T, address string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "database")
	require.NoError(t, os.WriteFile(file, []byte(address), 0o600))
	return "--postgresql-connection-string-file=" + file
}

// relaunch restarts the scheduler with more arguments, and waits until it is healthy.
func (r *replica) relaunch(t *testing.T, args ...string) {
	t.Helper()
	r.Stop()
	r.launch(t, args...)
	r.waitHealth("ok\n")
}

// requireExit runs the program in the directory of a stopped scheduler, and checks how it ends.
func (r *replica) requireExit(t *testing.T, code int, text string, args ...string) {
	t.Helper()
	p := rig.Spawn(t, r.home, "controlplane", args, nil)
	require.Equal(t, code, p.Wait(), p.Log())
	require.Contains(t, p.Log(), text)
}

func (r *replica) with(args ...string) []string { return slices.Concat(r.args, args) }

func (r *replica) unschedule(name string) error {
	return r.persist(func(ctx context.Context) error {
		_, err := r.DeleteJob(ctx, &schedulerv1.DeleteJobRequest{Name: name, Metadata: shopJob(name).Metadata()})
		return err
	})
}

// dialAll gives fixed ports to schedulers that have not started, and returns a client that uses any of them, as a sidecar does.
func dialAll(t *testing.T, all []*replica) schedulerv1.SchedulerClient {
	t.Helper()
	var state resolver.State
	for _, r := range all {
		port := servers.FreePort(t)
		r.args = r.with("--port=" + port)
		state.Addresses = append(state.Addresses, resolver.Address{Addr: "127.0.0.1:" + port})
	}
	addresses := manual.NewBuilderWithScheme("schedulers")
	addresses.InitialState(state)
	conn, err := grpc.NewClient("schedulers:///", grpc.WithResolvers(addresses), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return schedulerv1.NewSchedulerClient(conn)
}

func TestJobsMoveInRollingUpdatesUnderWrites(t *testing.T) {
	tier.Second(t, "restarts schedulers many times")
	t.Parallel()
	database := databaseFlag(t, servers.Postgres(t))
	all := newReplicas(t, 3, "http")
	client := dialAll(t, all)
	startReplicas(t, all...)
	through := &replica{Process: all[0].Process, SchedulerClient: client}
	var want []string
	var made int
	// write creates two jobs, and deletes the oldest.
	write := func() error {
		for range 2 {
			made++
			want = append(want, fmt.Sprintf("job%06d", made))
			if err := through.schedule(shopJob(want[len(want)-1]), "1h", 10); err != nil {
				return err
			}
		}
		oldest := want[0]
		want = want[1:]
		return through.unschedule(oldest)
	}
	roll := func(args ...string) {
		for _, r := range all {
			restarting, done := context.WithCancel(t.Context())
			result := make(chan error, 1)
			go func() {
				var err error
				for err == nil && restarting.Err() == nil {
					err = write()
					time.Sleep(10 * time.Millisecond)
				}
				result <- err
			}()
			// The move begins when a restarted replica is elected, which need not be after the last restart. A replica
			// without the flag that is elected afterward ends by itself.
			_ = r.Cmd.Process.Signal(syscall.SIGTERM)
			if code := r.Wait(); code != 0 {
				require.Contains(t, args, moveToPostgreSQL, "exit code %d", code)
				require.Contains(t, r.Log(), outdated)
			}
			r.launch(t, args...)
			r.waitHealth("ok\n")
			done()
			require.NoError(t, <-result)
		}
		require.Equal(t, want, all[0].names())
	}
	roll(database, moveToPostgreSQL)
	roll(database)

	// The members of etcd become ready only together.
	for _, r := range all {
		r.Stop()
		r.launch(t, database, moveToEtcd)
	}
	require.NoError(t, write())
	roll()
}

func TestAKilledMoveIsRepeatedAndOldStoresAreRefused(t *testing.T) {
	tier.Second(t, "restarts a scheduler many times")
	t.Parallel()
	address := servers.Postgres(t)
	database := databaseFlag(t, address)
	conn, err := pgx.Connect(t.Context(), address)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	rows := func(statements string) int64 {
		result, err := conn.Exec(t.Context(), statements)
		require.NoError(t, err)
		return result.RowsAffected()
	}
	s := newReplicas(t, 1, "http")[0]
	s.launch(t, database)
	require.NoError(t, s.schedule(shopJob("foreign"), "1h", 0))
	s.relaunch(t)
	require.NoError(t, s.schedule(shopJob("a"), "1h", 2<<20))
	require.NoError(t, s.schedule(shopJob("due"), "0s", 0))
	s.Stop()

	s.requireExit(t, 1, "has jobs of its own", s.with(database, moveToPostgreSQL)...)
	s.requireExit(t, 1, "has 1 job of another scheduler", "scheduler", "check-postgresql", database, "--receives-jobs")
	s.requireExit(t, 1, "does not have this scheduler's jobs", "scheduler", "check-postgresql", database, "--created=then")
	s.requireExit(t, 1, `"nobody" does not exist`, "scheduler", "check-postgresql", databaseFlag(t, strings.Replace(address, "postgres@", "nobody@", 1)))
	rows(`DELETE FROM dapr_scheduler_jobs`)
	s.requireExit(t, 0, "can use the database", "scheduler", "check-postgresql", database, "--receives-jobs", "--created=then")

	rows(`ALTER TABLE dapr_scheduler_jobs ADD CONSTRAINT half CHECK (key NOT LIKE '%due')`)
	s.launch(t, database, moveToPostgreSQL)
	s.Await("the first job is copied", func() bool { return rows(`SELECT FROM dapr_scheduler_jobs`) == 1 })
	s.Kill()
	rows(`ALTER TABLE dapr_scheduler_jobs DROP CONSTRAINT half`)
	s.requireExit(t, 1, outdated, s.with(database)...)

	s.launch(t, database, moveToPostgreSQL)
	require.Equal(t, []string{"a", "due"}, s.names())
	require.NoError(t, s.unschedule("a"))
	s.relaunch(t, database, moveToPostgreSQL)
	require.Equal(t, []string{"due"}, s.names())
	s.Stop()
	s.requireExit(t, 1, outdated, s.args...)

	s.launch(t, database, moveToEtcd)
	require.Equal(t, []string{"due"}, s.names())
	s.receive("due")
	s.Stop()
	s.requireExit(t, 1, outdated, s.with(database)...)
}
