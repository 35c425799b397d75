//go:build unix

package actors

import (
	"context"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi/kubeapitest"
	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/test/helpers/authority"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/keda"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestSchedulerKeepsJobsOverRestarts(t *testing.T) {
	t.Parallel()
	s := newReplicas(t, 1, "http")[0]
	startReplicas(t, s)
	require.NoError(t, s.schedule(shopJob("a"), "1h", 4<<20))
	require.NoError(t, s.schedule(shopJob("due"), "0s", 0))
	s.Kill()

	startReplicas(t, s)
	require.Equal(t, []string{"a", "due"}, s.names())
	s.receive("due")
	require.NoError(t, s.schedule(shopJob("b"), "1h", 0))
	metrics := s.logged("metrics server started on")
	s.waitPage(metrics, "dapr_scheduler_leader 1")
	for _, name := range schedulerDashboard {
		s.waitPage(metrics, "\n"+name)
	}
	s.Stop()

	startReplicas(t, s)
	require.Subset(t, s.names(), []string{"a", "b"})
	_, err := schedulerapi.NewAdminClient(s.dial(s.address, insecure.NewCredentials())).List(t.Context(), schedulerapi.ListRequest{})
	require.Equal(t, codes.PermissionDenied, status.Code(err), "the port for apps has no admin calls")

	second := rig.Spawn(t, s.home, "controlplane", s.args, nil)
	require.Equal(t, 1, second.Wait())
	require.Contains(t, second.Log(), "another scheduler uses")
}

func TestSchedulersOutliveTheirLeader(t *testing.T) {
	tier.Second(t, "is a long kill test")
	t.Parallel()
	all := newReplicas(t, 3, "http")
	startReplicas(t, all...)
	leader, others := leaderAndOthers(t, all...)
	require.NoError(t, others[0].schedule(shopJob("a"), "1h", 0))
	require.NoError(t, leader.schedule(shopJob("first"), "0s", 0))
	leader.waitHosts(all...)

	leader.Kill()
	_, err := others[1].admin.List(t.Context(), schedulerapi.ListRequest{})
	require.NoError(t, err, "a command waits for the next leader")
	require.NoError(t, others[0].schedule(shopJob("b"), "1h", 0))
	_, followers := leaderAndOthers(t, others...)
	followers[0].receive("first")
	followers[0].waitHosts(others...)
	startReplicas(t, leader)

	leader, others = leaderAndOthers(t, all...)
	leader.requireSendsSidecarsOn()
	leader.Signal(syscall.SIGSTOP)
	require.NoError(t, others[0].schedule(shopJob("c"), "1h", 0))
	leader.resumeWithQuestionsAbout(shopJob("c"))
	require.NoError(t, leader.schedule(shopJob("d"), "1h", 0))

	leader, others = leaderAndOthers(t, all...)
	leader.Stop()
	require.Subset(t, others[0].names(), []string{"a", "b", "c", "d"})
	others[1].Kill()
	others[0].waitHealth("not ready: leader:")
	others[0].Stop()
}

// requireSendsSidecarsOn checks that a leader does not keep a sidecar, which would then never hear of a successor.
func (r *replica) requireSendsSidecarsOn() {
	r.T.Helper()
	eventually.NoError(r.T, 2*rig.Deadline, func() error {
		ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(r.T.Context(), capability.LeaderOnlyKey, "true"), rig.Deadline)
		defer cancel()
		hosts, err := r.WatchHosts(ctx, &schedulerv1.WatchHostsRequest{})
		for err == nil {
			var named *schedulerv1.WatchHostsResponse
			if named, err = hosts.Recv(); err == nil && named.GetHosts()[0].GetAddress() != r.address {
				return nil // on a busy machine it has lost its term, and a follower may keep sidecars
			}
		}
		if strings.Contains(err.Error(), "ask another replica") {
			return nil
		}
		return err
	})
}

// resumeWithQuestionsAbout ends the pause of a former leader, which then finds calls about a job of its successor.
// A sidecar that heard that the job does not exist would drop its firing.
func (r *replica) resumeWithQuestionsAbout(key schedulerapi.Key) {
	r.T.Helper()
	const calls = 20
	responses := make(chan error, calls)
	for range calls {
		go func() {
			_, err := r.GetJob(r.T.Context(), &schedulerv1.GetJobRequest{Name: key.Name, Metadata: key.Metadata()})
			responses <- err
		}()
	}
	time.Sleep(100 * time.Millisecond) // so that they wait in its socket
	r.Signal(syscall.SIGCONT)
	for range calls {
		require.NotEqual(r.T, codes.NotFound, status.Code(<-responses))
	}
}

func TestSchedulersJoinAndAreReplaced(t *testing.T) {
	tier.Second(t, "is a long kill test")
	t.Parallel()
	all := newReplicas(t, 3, "http")
	first, alone := all[0], "--etcd-initial-cluster="+all[0].peer
	first.launch(t, alone)
	require.NoError(t, first.schedule(shopJob("a"), "1h", 0))

	// The two new ones would be a majority, but must not found a cluster without the jobs.
	first.Stop()
	all[1].launch(t)
	all[2].launch(t)
	all[1].waitHealth("s2: it has no data either")
	first.launch(t, alone)
	for _, r := range all {
		r.waitHealth("ok\n")
	}

	// The founder loses its disk.
	first.Stop()
	require.NoError(t, os.RemoveAll(filepath.Join(first.home, "data")))
	require.NoError(t, all[1].schedule(shopJob("b"), "1h", 0))
	startReplicas(t, first)
	require.Equal(t, []string{"a", "b"}, first.names())

	// The two others are lost for good.
	all[1].Kill()
	all[2].Kill()
	first.Kill()
	first.launch(t, alone)
	first.waitHealth("start it once with --etcd-force-new-cluster")
	first.Stop()
	first.launch(t, alone, "--etcd-force-new-cluster")
	require.Equal(t, []string{"a", "b"}, first.names())
	require.NoError(t, os.RemoveAll(filepath.Join(all[1].home, "data")))
	all[1].launch(t)
	all[1].waitHealth("started without --etcd-force-new-cluster")
}

func TestSchedulerWithATinyQuota(t *testing.T) {
	tier.Second(t, "is a long load test")
	t.Parallel()
	s := newReplicas(t, 1, "http", "--etcd-space-quota=2Mi")[0]
	startReplicas(t, s)
	require.NoError(t, s.schedule(shopJob("due"), "0s", 0))
	metrics, smallQuota := "http://"+s.logged("metrics server started on"), regexp.MustCompile(`namespace_quota_bytes\S+ \S+e\+06`)
	s.Await("the quota follows from the storage", func() bool {
		page, err := rig.Request(http.DefaultClient, http.MethodGet, metrics, "")
		return err == nil && smallQuota.MatchString(page.Body)
	})
	require.ErrorContains(t, s.schedule(shopJob("huge"), "1h", 2<<20), "most of what other namespaces leave of the scheduler's storage")

	// Only an import gets past the quota of its namespace.
	big := &schedulerv1.Job{DueTime: new("1h"), Data: &anypb.Any{Value: make([]byte, 200<<10)}}
	var stored []string
	var err error
	eventually.True(t, func() bool {
		name := fmt.Sprintf("big%04d", len(stored))
		if _, err = s.admin.Import(t.Context(), schedulerapi.ImportRequest{Records: []schedulerapi.Record{{Key: shopJob(name), Job: big}}}); err == nil {
			stored = append(stored, name)
		}
		return err != nil && len(stored) > 10
	}, "a job is refused")
	require.Equal(t, codes.ResourceExhausted, status.Code(err))
	require.ErrorContains(t, err, "s0 has reached its quota of 2097152 bytes; delete jobs, or raise --etcd-space-quota")

	s.Kill()
	startReplicas(t, s)
	require.Equal(t, append(stored, "due"), s.names())
	s.receive("due")
	deleted, err := s.admin.Delete(t.Context(), schedulerapi.DeleteRequest{Prefixes: []string{shopJob("big").String()}})
	require.NoError(t, err)
	require.Len(t, stored, deleted)
	eventually.True(t, func() bool { return s.schedule(shopJob("later"), "1h", 200<<10) == nil }, "there is room again")
}

func TestSchedulersInAnEtcdOfTheUser(t *testing.T) {
	t.Parallel()
	// Another scheduler provides the etcd, and its job has the key that Dapr's would have.
	host := newReplicas(t, 1, "http")[0]
	startReplicas(t, host)
	require.NoError(t, host.schedule(shopJob("theirs"), "1h", 0))
	endpoint, ctx := host.logged(`etcd serves \S+ on`), t.Context()
	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer etcd.Close()

	all := newReplicas(t, 2, "http", "--etcd-embed=false", "--etcd-client-endpoints", endpoint)
	startReplicas(t, all...)
	leader, others := leaderAndOthers(t, all...)
	require.NoError(t, others[0].schedule(shopJob("ours"), "1h", 0))
	leader.Stop()
	require.Equal(t, []string{"ours"}, others[0].names())
	others[0].Stop()
	jobs, err := etcd.Get(ctx, "", clientv3.WithFromKey(), clientv3.WithKeysOnly())
	require.NoError(t, err)
	var keys []string
	for _, kv := range jobs.Kvs {
		if strings.Contains(string(kv.Key), "/jobs/") {
			keys = append(keys, string(kv.Key))
		}
	}
	require.Equal(t, []string{"dapr/jobs/app||default||shop||theirs", "hyperdapr/jobs/app||default||shop||ours"}, keys)
	require.NoDirExists(t, filepath.Join(leader.home, "data"))

	_, err = etcd.UserAdd(ctx, "root", "")
	require.NoError(t, err)
	// With the race detector, etcd needs seconds to check a password whose hash has the usual cost.
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	require.NoError(t, err)
	password := &etcdserverpb.AuthUserChangePasswordRequest{Name: "root", HashedPassword: base64.StdEncoding.EncodeToString(hash)}
	_, err = etcdserverpb.NewAuthClient(etcd.ActiveConnection()).UserChangePassword(ctx, password)
	require.NoError(t, err)
	_, err = etcd.UserGrantRole(ctx, "root", "root")
	require.NoError(t, err)
	_, err = etcd.AuthEnable(ctx)
	require.NoError(t, err)
	leader.launch(t)
	leader.waitHealth("set --etcd-client-username")
	leader.Stop()
	refused := rig.Spawn(t, leader.home, "controlplane", slices.Concat(leader.args, []string{"--etcd-client-username=root", "--etcd-client-password=wrong"}), nil)
	require.Equal(t, 1, refused.Wait())
	require.Contains(t, refused.Log(), "check --etcd-client-username and --etcd-client-password")
	leader.launch(t, "--etcd-client-username=root", "--etcd-client-password=secret")
	require.Equal(t, []string{"ours"}, leader.names())
}

func TestSchedulersWithMTLS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	sentry, wait, err := authority.Start(t.Context(), dir, "{enabled: true}")
	require.NoError(t, err)
	t.Cleanup(func() { _ = wait() })
	address, roots := sentry.Args[2], filepath.Join(dir, "credentials", "ca.crt")
	all := newReplicas(t, 3, "https", "--tls-enabled", "--sentry-address", address, "--trust-anchors-file", roots)
	for _, r := range all {
		r.args = append(r.args, "--scaler-port", servers.FreePort(t), "--scaler-wake-after-restore", "0")
	}
	startReplicas(t, all...)

	id := security.ID{TrustDomain: "localhost", Namespace: "default"}
	named := func(appID string) security.ID { id.AppID = appID; return id }
	certified := func(id security.ID) *security.Provider {
		p, err := security.NewProvider(security.Options{
			ID: id, Sentry: named(security.Sentry), SentryAddress: address, Anchors: security.AnchorsFromFile(roots), Log: slog.New(slog.DiscardHandler),
		})
		require.NoError(t, err)
		go func() { _ = p.Run(t.Context()) }()
		rig.Next(t, p.Ready())
		return p
	}
	shop, backup := certified(named("shop")), certified(named("dapr-scheduler-backup"))
	namesake := certified(security.ID{TrustDomain: "localhost", Namespace: "other", AppID: "dapr-scheduler-backup"})
	scheduler, follower := security.Exactly(named(security.Scheduler)), certified(named(security.Scheduler))

	for _, r := range all { // one leads, and two forward
		_, err := r.GetJob(t.Context(), &schedulerv1.GetJobRequest{Name: "a", Metadata: shopJob("a").Metadata()})
		require.Equal(t, codes.Unavailable, status.Code(err), "without a certificate")
		conn := r.dial(r.address, shop.ClientCredentials(scheduler))
		r.SchedulerClient = schedulerv1.NewSchedulerClient(conn)
		require.NoError(t, r.schedule(shopJob(r.id), "0s", 0))
		r.receive(r.id)

		for _, other := range []schedulerapi.Key{{Namespace: "default", AppID: "bank", Name: "a"}, {Namespace: "other", AppID: "shop", Name: "a"}} {
			err := r.persist(func(ctx context.Context) error {
				claimed := security.ID{TrustDomain: "public", Namespace: other.Namespace, AppID: other.AppID}
				ctx = metadata.AppendToOutgoingContext(ctx, "dapr-scheduler-caller", claimed.String(), "dapr-scheduler-secret", "")
				_, err := r.GetJob(ctx, &schedulerv1.GetJobRequest{Name: "a", Metadata: other.Metadata()})
				return err
			})
			require.Equal(t, codes.PermissionDenied, status.Code(err), "%v", err)
		}
		_, err = schedulerapi.NewAdminClient(conn).List(t.Context(), schedulerapi.ListRequest{})
		require.Equal(t, codes.PermissionDenied, status.Code(err))
		require.NoError(t, r.schedule(shopJob("a"), "1h", 0))
		require.Contains(t, r.names(), "a")

		// A follower may not yet know that its leader has restarted at the same address. Its callers must try again.
		forwarded := r.dial(r.address, follower.ClientCredentials(scheduler))
		stale := metadata.AppendToOutgoingContext(t.Context(), "dapr-scheduler-caller", named("shop").String(), "dapr-scheduler-secret", "former")
		_, err = schedulerv1.NewSchedulerClient(forwarded).GetJob(stale, &schedulerv1.GetJobRequest{Name: "a", Metadata: shopJob("a").Metadata()})
		require.ErrorContains(t, err, "code = Unavailable desc = the scheduler's leader has changed")
		_, err = schedulerapi.NewAdminClient(forwarded).List(stale, schedulerapi.ListRequest{})
		require.ErrorContains(t, err, "code = Unavailable desc = the scheduler's leader has changed")

		// KEDA needs no certificate, and an app cannot read the demand of others on its own port.
		trigger := keda.NewTrigger(r.dial(r.logged("for KEDA is listening on"), insecure.NewCredentials()), "shop", map[string]string{"wakeBefore": "2h"})
		require.NoError(t, r.persist(trigger.AwaitActive))
		err = conn.Invoke(t.Context(), "/dapr.scheduler.demand.v1.Demand/List", wrapperspb.Bytes([]byte(`""`)), new(wrapperspb.BytesValue))
		require.Equal(t, codes.PermissionDenied, status.Code(err))

		// Only the control plane's backup lists all jobs, and it can change none.
		asBackup := schedulerapi.NewAdminClient(r.dial(r.address, backup.ClientCredentials(scheduler)))
		var page schedulerapi.Page
		require.NoError(t, r.persist(func(ctx context.Context) (err error) {
			page, err = asBackup.List(ctx, schedulerapi.ListRequest{})
			return err
		}))
		require.NotEmpty(t, page.Records)
		_, err = asBackup.Delete(t.Context(), schedulerapi.DeleteRequest{Keys: []schedulerapi.Key{shopJob("a")}})
		require.Equal(t, codes.PermissionDenied, status.Code(err))
		_, err = asBackup.Import(t.Context(), schedulerapi.ImportRequest{})
		require.Equal(t, codes.PermissionDenied, status.Code(err))
		_, err = schedulerapi.NewAdminClient(r.dial(r.address, namesake.ClientCredentials(scheduler))).List(t.Context(), schedulerapi.ListRequest{})
		require.Equal(t, codes.PermissionDenied, status.Code(err))
	}

	_, peer, _ := strings.Cut(all[0].peer, "=")
	asShop := security.ClientConfig(shop, shop.Anchors(), scheduler)
	_, err = (&http.Client{Transport: &http.Transport{TLSClientConfig: asShop}}).Get(peer + "/members")
	require.Error(t, err, "the port for peers takes no app")

	// Members reconnect when a root is added, as before a change of the authority.
	otherDir := t.TempDir()
	other, waitForOther, err := authority.Start(t.Context(), otherDir, "{enabled: true}")
	require.NoError(t, err)
	t.Cleanup(func() { _ = waitForOther() })
	both := filepath.Join(dir, "both.crt")
	require.NoError(t, os.WriteFile(both, []byte(strings.ReplaceAll(sentry.Env+other.Env, "DAPR_TRUST_ANCHORS=", "")), 0o600))
	require.NoError(t, os.Rename(both, roots))
	for _, r := range all {
		r.WaitLog("Restarting etcd, because the trusted roots have changed")
	}
	for _, r := range all {
		require.Contains(t, r.names(), "a")
	}
}

func TestSchedulerDeletesTheJobsOfADeletedNamespace(t *testing.T) {
	t.Parallel()
	cluster := kubeapitest.Start(t)
	s := newReplicas(t, 1, "http", "--mode=kubernetes", "--kubeconfig", kubeconfigOf(t, cluster))[0]
	startReplicas(t, s)
	for _, key := range []schedulerapi.Key{
		{Namespace: "shop", AppID: "a", Name: "job"},
		{Namespace: "shop", AppID: "a", ActorType: "T", ActorID: "1", Name: "reminder"},
		{Namespace: "shop-2", AppID: "a", Name: "stays"},
	} {
		require.NoError(t, s.schedule(key, "1h", 0))
	}
	conn, err := grpc.NewClient(s.address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	recovery := func(method, request string) string {
		response := new(wrapperspb.BytesValue)
		require.NoError(t, conn.Invoke(t.Context(), "/dapr.scheduler.recovery.v1.Recovery/"+method, wrapperspb.Bytes([]byte(request)), response))
		return string(response.GetValue())
	}
	const app = `{"namespace":"shop","appID":"a"}`
	recovery("Done", strings.TrimSuffix(app, "}")+","+recovery("Check", app)[1:]) // with the time of the data
	require.Contains(t, recovery("Check", app), `"recovered":true`)

	namespaces := kubeapi.Of[metav1.PartialObjectMetadata](cluster.Client(), "", "v1", "namespaces")
	eventually.True(t, func() bool { // again and again, because the watch may not have begun
		cluster.Add("/api/v1/namespaces", metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{Name: "shop"}})
		require.NoError(t, namespaces.Delete(t.Context(), "", "shop"))
		return slices.Equal(s.names(), []string{"stays"})
	}, "only the other namespace has a job")
	require.Contains(t, recovery("Check", app), `"recovered":false`, "the note about the app is gone too")
}

func kubeconfigOf(t *testing.T, cluster *kubeapitest.Server) string {
	t.Helper()
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, os.WriteFile(kubeconfig, fmt.Appendf(nil, `{apiVersion: v1, kind: Config, current-context: c,
clusters: [{name: c, cluster: {server: %q}}], contexts: [{name: c, context: {cluster: c}}]}`, cluster.Config().Host), 0o600))
	return kubeconfig
}
