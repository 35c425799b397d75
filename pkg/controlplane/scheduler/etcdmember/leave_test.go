package etcdmember_test

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdmember"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const patience = 2 * time.Minute

// A statefulSet runs up to three members, each with a directory that outlives it.
type statefulSet struct {
	t        *testing.T
	dir      string
	peers    []etcdmember.Peer
	replicas atomic.Int32
	log      lockedbuffer.Buffer
	stored   []string
}

type pod struct {
	member    atomic.Pointer[etcdmember.Member]
	terminate context.CancelFunc
	running   sync.WaitGroup
}

func (p *pod) stop() {
	p.terminate()
	p.running.Wait()
}

// startThree returns three members that vote.
func startThree(t *testing.T) (*statefulSet, []*pod) {
	t.Helper()
	if testing.Short() {
		t.Skip("it waits for several elections")
	}
	s := &statefulSet{t: t, dir: t.TempDir()}
	for _, name := range []string{"a", "b", "c"} {
		s.peers = append(s.peers, etcdmember.Peer{Name: name, URL: "http://127.0.0.1:" + servers.FreePort(t)})
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s.log.String())
		}
	})
	s.replicas.Store(3)
	pods := []*pod{s.start(0), s.start(1), s.start(2)}
	s.expect(3, pods...)
	return s, pods
}

func (s *statefulSet) start(i int) *pod {
	c := etcdmember.Config{
		Name: s.peers[i].Name, Folder: s.dir, Peers: s.peers[:s.replicas.Load()],
		Log: slog.New(slog.NewTextHandler(&s.log, nil)).With("pod", s.peers[i].Name),
		Wanted: func(context.Context) ([]string, error) {
			return []string{"a", "b", "c"}[:s.replicas.Load()], nil
		},
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(s.t.Context()))
	p := &pod{terminate: cancel}
	p.running.Go(func() {
		assert.NoError(s.t, etcdmember.Run(ctx, c, func(ctx context.Context, m *etcdmember.Member) error {
			p.member.Store(m)
			<-ctx.Done()
			return nil
		}))
	})
	s.t.Cleanup(func() {
		s.replicas.Store(0)
		p.stop()
	})
	return p
}

// call repeats a call of a pod's member until it succeeds.
func (s *statefulSet) call(p *pod, do func(context.Context, *clientv3.Client) error) {
	s.t.Helper()
	eventually.NoError(s.t, patience, func() error {
		m := p.member.Load()
		if m == nil {
			return fmt.Errorf("the member is not ready after %d writes", len(s.stored))
		}
		ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Second)
		defer cancel()
		return do(ctx, m.Client)
	})
}

func (s *statefulSet) store(p *pod, key string) {
	s.t.Helper()
	s.call(p, func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Put(ctx, "job/"+key, "")
		return err
	})
	s.stored = append(s.stored, key)
}

// expect waits until the pods are in a cluster of that many members, and have all that was stored.
func (s *statefulSet) expect(members int, pods ...*pod) {
	s.t.Helper()
	for _, p := range pods {
		s.call(p, func(ctx context.Context, c *clientv3.Client) error {
			list, err := c.MemberList(ctx)
			if err != nil {
				return err
			}
			jobs, err := c.Get(ctx, "job/", clientv3.WithPrefix())
			if err == nil && (len(list.Members) != members || len(jobs.Kvs) != len(s.stored)) {
				return fmt.Errorf("it has the members %v, and %v of %v", list.Members, jobs.Kvs, s.stored)
			}
			return err
		})
	}
}

func TestMembersLeaveWhenAllStopAtOnce(t *testing.T) {
	t.Parallel()
	s, pods := startThree(t)
	s.store(pods[2], "before")

	s.replicas.Store(1)
	for _, p := range slices.Backward(pods) {
		p.terminate()
	}
	pods[0].stop()
	first := s.start(0)
	s.expect(1, first)
	pods[1].stop()
	pods[2].stop()
	require.NoDirExists(t, filepath.Join(s.dir, "b.etcd", "member"))
	require.NoDirExists(t, filepath.Join(s.dir, "b.etcd", "removed"))
}

func TestMembersWaitForTheFirstOne(t *testing.T) {
	t.Parallel()
	s, pods := startThree(t)
	pods[0].stop()
	s.store(pods[1], "unknown to the first")

	s.replicas.Store(1)
	pods[1].terminate()
	pods[2].terminate()
	eventually.True(t, func() bool { return strings.Count(s.log.String(), "runs until a has removed it") >= 2 }, "both wait")
	s.expect(1, s.start(0))
}

func TestAMemberThatWasDownLeavesAndJoinsAgain(t *testing.T) {
	t.Parallel()
	s, pods := startThree(t)
	pods[1].stop()
	s.store(pods[2], "before")

	s.replicas.Store(1)
	pods[2].terminate()
	s.expect(1, pods[0])
	pods[2].stop()
	s.store(pods[0], "alone")

	s.replicas.Store(3)
	s.expect(3, s.start(1), s.start(2))
	require.DirExists(t, filepath.Join(s.dir, "b.etcd", "removed", "wal"))
}
