//go:build unix

package actors

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// replica is a process of "controlplane scheduler", with clients that are good until its next start.
type replica struct {
	*rig.Process
	schedulerv1.SchedulerClient
	admin     schedulerapi.Admin
	adminConn *grpc.ClientConn

	id, home, peer string
	args           []string
	// These have a host and a port.
	address, health string
}

// newReplicas returns schedulers that have not started, and that form one cluster.
func newReplicas(t *testing.T, n int, scheme string, args ...string) []*replica {
	t.Helper()
	var all []*replica
	var peers []string
	for i := range n {
		r := &replica{id: fmt.Sprint("s", i), home: t.TempDir()}
		r.peer = fmt.Sprintf("%s=%s://127.0.0.1:%s", r.id, scheme, servers.FreePort(t))
		all, peers = append(all, r), append(peers, r.peer)
	}
	for _, r := range all {
		r.args = slices.Concat([]string{
			"scheduler", "--id", r.id, "--etcd-initial-cluster", strings.Join(peers, ","), "--etcd-client-port=0", "--port=0", "--admin-port=0",
			"--healthz-port=0", "--metrics-port=0", "--listen-address=127.0.0.1", "--healthz-listen-address=127.0.0.1", "--metrics-listen-address=127.0.0.1",
		}, args)
	}
	return all
}

// startReplicas starts schedulers, and waits until each is healthy.
func startReplicas(t *testing.T, all ...*replica) {
	t.Helper()
	for _, r := range all {
		r.launch(t)
	}
	for _, r := range all {
		r.waitHealth("ok\n")
	}
}

// launch starts the process with more arguments, and waits only for its ports.
func (r *replica) launch(t *testing.T, args ...string) {
	t.Helper()
	r.Process = rig.Spawn(t, r.home, "controlplane", slices.Concat(r.args, args), nil)
	r.address, r.health = r.logged(`scheduler \S+ is listening on`), r.logged(`healthz server is listening on`)
	r.SchedulerClient = schedulerv1.NewSchedulerClient(r.dial(r.address, insecure.NewCredentials()))
	r.adminConn = r.dial(r.logged(`for dapr scheduler on`), insecure.NewCredentials())
	r.admin = schedulerapi.NewAdminClient(r.adminConn)
}

// logged waits for the address that follows a text in the log.
func (r *replica) logged(before string) string {
	r.T.Helper()
	pattern := regexp.MustCompile(before + ` (127\.0\.0\.1:\d+)`)
	r.Await("the log has "+before, func() bool { return pattern.MatchString(r.Log()) })
	return pattern.FindStringSubmatch(r.Log())[1]
}

func (r *replica) dial(address string, c credentials.TransportCredentials) *grpc.ClientConn {
	r.T.Helper()
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(c))
	require.NoError(r.T, err)
	r.T.Cleanup(func() { conn.Close() })
	return conn
}

// waitPage waits until an HTTP server of the scheduler responds with a text.
func (r *replica) waitPage(url, text string) {
	r.T.Helper()
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	r.Await(fmt.Sprintf("%s of %s has %q", url, r.id, text), func() bool {
		resp, err := client.Get("http://" + url)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		if strings.Contains(string(body), text) {
			return true
		}
		time.Sleep(50 * time.Millisecond)
		return false
	})
}

func (r *replica) waitHealth(text string) {
	r.T.Helper()
	r.waitPage(r.health+"/healthz", text)
}

// persist repeats a call while there is no leader, as a sidecar does, and returns its last error.
func (r *replica) persist(call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(r.T.Context(), 3*rig.Deadline)
	defer cancel()
	for {
		if err := call(ctx); status.Code(err) != codes.Unavailable {
			return err
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func shopJob(name string) schedulerapi.Key {
	return schedulerapi.Key{Namespace: "default", AppID: "shop", Name: name}
}

// schedule stores a job with data of a size.
func (r *replica) schedule(key schedulerapi.Key, due string, size int) error {
	return r.persist(func(ctx context.Context) error {
		_, err := r.ScheduleJob(ctx, &schedulerv1.ScheduleJobRequest{
			Name: key.Name, Metadata: key.Metadata(), Overwrite: true,
			Job: &schedulerv1.Job{DueTime: &due, Data: &anypb.Any{Value: make([]byte, size)}},
		})
		return err
	})
}

// names lists the jobs of all apps, as "dapr scheduler list" does.
func (r *replica) names() (names []string) {
	r.T.Helper()
	require.NoError(r.T, r.persist(func(ctx context.Context) error {
		names = nil
		for record, err := range schedulerapi.All(ctx, r.admin, schedulerapi.ListRequest{}) {
			if err != nil {
				return err
			}
			names = append(names, record.Key.Name)
		}
		return nil
	}))
	return names
}

// receive responds to the firings of the app shop until one has the name.
func (r *replica) receive(name string) {
	r.T.Helper()
	require.NoError(r.T, r.persist(func(ctx context.Context) error {
		stream, err := r.WatchJobs(ctx)
		if err != nil {
			return err
		}
		// Recv returns the errors of Send.
		_ = stream.Send(&schedulerv1.WatchJobsRequest{WatchJobRequestType: &schedulerv1.WatchJobsRequest_Initial{
			Initial: &schedulerv1.WatchJobsRequestInitial{Namespace: "default", AppId: "shop"},
		}})
		for {
			firing, err := stream.Recv()
			if err != nil {
				return err
			}
			header, _ := stream.Header()
			require.NotEmpty(r.T, header.Get(capability.TakesBackKey), "also through a follower")
			_ = stream.Send(&schedulerv1.WatchJobsRequest{WatchJobRequestType: &schedulerv1.WatchJobsRequest_Result{
				Result: &schedulerv1.WatchJobsRequestResult{Id: firing.GetId()},
			}})
			if firing.GetName() == name {
				return nil
			}
		}
	}))
}

// waitHosts asks for the hosts as Dapr's sidecar does, until they match the given replicas.
func (r *replica) waitHosts(all ...*replica) {
	r.T.Helper()
	var wanted []string
	for _, other := range all {
		wanted = append(wanted, other.address)
	}
	slices.Sort(wanted)
	require.NoError(r.T, r.persist(func(ctx context.Context) error {
		hosts, err := r.WatchHosts(ctx, &schedulerv1.WatchHostsRequest{})
		for err == nil {
			var named *schedulerv1.WatchHostsResponse
			named, err = hosts.Recv()
			if slices.EqualFunc(named.GetHosts(), wanted, func(h *schedulerv1.Host, address string) bool { return h.GetAddress() == address }) {
				break
			}
		}
		return err
	}))
}

// leaderAndOthers asks the first scheduler who leads, until that is one of all.
func leaderAndOthers(t *testing.T, all ...*replica) (leader *replica, others []*replica) {
	t.Helper()
	require.NoError(t, all[0].persist(func(ctx context.Context) error {
		hosts, err := all[0].WatchHosts(metadata.AppendToOutgoingContext(ctx, capability.LeaderOnlyKey, "true"), &schedulerv1.WatchHostsRequest{})
		for err == nil && leader == nil {
			var named *schedulerv1.WatchHostsResponse
			if named, err = hosts.Recv(); err == nil {
				require.Len(t, named.GetHosts(), 1)
				if i := slices.IndexFunc(all, func(r *replica) bool { return r.address == named.GetHosts()[0].GetAddress() }); i >= 0 {
					leader, others = all[i], slices.Delete(slices.Clone(all), i, i+1)
				}
			}
		}
		return err
	}))
	return leader, others
}
