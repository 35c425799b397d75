package etcdstore_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdmember"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdstore"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/storetest"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func next[T any](t *testing.T, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(time.Minute):
		t.Fatal("nothing arrives")
	}
	return value
}

// background runs f until the test ends, or until stop is called.
func background(t *testing.T, f func(context.Context) error) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- f(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		assert.NoError(t, <-done)
	})
	t.Cleanup(stop)
	return stop
}

func startEtcd(t *testing.T, c etcdmember.Config) (m *etcdmember.Member, stop func()) {
	t.Helper()
	c.Name, c.Peers = "a", []etcdmember.Peer{{Name: "a", URL: "http://127.0.0.1:0"}}
	if c.Folder == "" {
		c.Folder = t.TempDir()
	}
	started := make(chan *etcdmember.Member, 1)
	stop = background(t, func(ctx context.Context) error {
		return etcdmember.Run(ctx, c, func(ctx context.Context, m *etcdmember.Member) error {
			started <- m
			<-ctx.Done()
			return nil
		})
	})
	return next(t, started), stop
}

// dial returns a client as for an etcd of the user.
func dial(t *testing.T, m *etcdmember.Member) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{m.ClientAddress}, MaxCallSendMsgSize: 32 << 20, Logger: zap.NewNop()})
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// A candidate leads until it is stopped. Like a paused process, it takes no notice when its term ends.
type candidate struct {
	*etcdstore.Store
	leads   chan struct{}
	follows chan etcdstore.Candidate
	waits   atomic.Value // a string
	stop    func()
}

func stand(t *testing.T, id string, client *clientv3.Client, member etcdstore.Member) *candidate {
	t.Helper()
	c := &candidate{leads: make(chan struct{}, 100), follows: make(chan etcdstore.Candidate, 100)}
	c.waits.Store("")
	c.Store = etcdstore.New("test/", etcdstore.Candidate{ID: id, Address: id + ":1"}, etcdstore.Options{
		Follow: func(leader etcdstore.Candidate) { c.follows <- leader },
		Wait:   func(reason error) { c.waits.Store(reason.Error()) },
	})
	c.SetLeaseTime(30 * time.Second) // a stall of the test must not end a term
	c.stop = background(t, func(ctx context.Context) error {
		return c.Campaign(ctx, client, member, func(context.Context) error {
			c.leads <- struct{}{}
			<-ctx.Done()
			return nil
		})
	})
	return c
}

func put(key string, size int) []scheduler.Change {
	return []scheduler.Change{{Key: key, Value: make([]byte, size)}}
}

func TestEmbedded(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(t *testing.T) storetest.Subject {
		t.Helper()
		t.Parallel()
		var diskFull atomic.Bool
		config := etcdmember.Config{Folder: t.TempDir(), DiskFree: func(string) (uint64, error) {
			if diskFull.Load() {
				return 100 << 20, nil
			}
			return 1 << 40, nil
		}}
		var member *etcdmember.Member
		stop := func() {}
		return storetest.Subject{
			Open: func() scheduler.Store {
				stop()
				m, stopEtcd := startEtcd(t, config)
				c := stand(t, "a", m.Client, m)
				member, stop = m, func() { c.stop(); stopEtcd() }
				next(t, c.leads)
				return c
			},
			Fill: func() func() {
				diskFull.Store(true)
				return func() { diskFull.Store(false) }
			},
			Depose: func() {
				_, err := member.Client.Delete(t.Context(), "test/leadership/a")
				require.NoError(t, err)
			},
		}
	})
}

// This etcd has its default limits, and it is its own quota that refuses a batch.
func TestEtcdOfTheUser(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(t *testing.T) storetest.Subject {
		t.Helper()
		t.Parallel()
		m, _ := startEtcd(t, etcdmember.Config{Tune: func(e *embed.Config) {
			e.QuotaBackendBytes, e.MaxRequestBytes = 24<<20, embed.DefaultMaxRequestBytes
		}})
		client, ctx := dial(t, m), t.Context()
		stop, opened := func() {}, 0
		return storetest.Subject{
			Open: func() scheduler.Store {
				stop()
				opened++
				c := stand(t, "s"+strconv.Itoa(opened), client, nil)
				stop = c.stop
				next(t, c.leads)
				if opened == 1 {
					require.ErrorContains(t, c.Apply(ctx, []scheduler.Change{{Key: "large", Value: make([]byte, 2<<20)}}), "1.5 MiB")
				}
				return c
			},
			Fill: func() func() {
				for i := range 18 {
					_, err := client.Put(ctx, "other/"+strconv.Itoa(i), strings.Repeat("x", 1<<20))
					if errors.Is(err, rpctypes.ErrNoSpace) { // the size of the file depends on when etcd commits
						break
					}
					require.NoError(t, err)
				}
				return func() {
					deleted, err := client.Delete(ctx, "other/", clientv3.WithPrefix())
					require.NoError(t, err)
					_, _ = client.Compact(ctx, deleted.Header.Revision, clientv3.WithCompactPhysical()) // the member may be quicker
					eventually.True(t, func() bool {
						_, _ = client.Defragment(ctx, m.ClientAddress)
						status, err := client.Status(ctx, m.ClientAddress)
						return err == nil && status.DbSize < status.DbSizeQuota-1<<20
					}, "there is room")
					_, err = client.AlarmDisarm(ctx, &clientv3.AlarmMember{})
					require.NoError(t, err)
				}
			},
			Depose: func() {
				_, err := client.Delete(ctx, "test/leadership/", clientv3.WithPrefix())
				require.NoError(t, err)
			},
		}
	})
}

func TestTheCandidateThatWaitedLongestTakesOver(t *testing.T) {
	t.Parallel()
	m, _ := startEtcd(t, etcdmember.Config{})
	client := dial(t, m)
	a := stand(t, "z", client, nil)
	next(t, a.leads)
	b := stand(t, "y", client, nil)
	require.Equal(t, etcdstore.Candidate{ID: "z", Address: "z:1"}, next(t, b.follows))
	c := stand(t, "x", client, nil)
	require.Equal(t, "z", next(t, c.follows).ID)
	require.ErrorIs(t, b.Apply(t.Context(), put("k", 1)), scheduler.ErrNotLeader)

	twin := stand(t, "z", client, nil)
	eventually.True(t, func() bool { return strings.Contains(twin.waits.Load().(string), "give each scheduler its own --id") }, "the twin waits")
	twin.stop()
	require.NoError(t, a.Apply(t.Context(), put("k", 1)))

	a.stop()
	next(t, b.leads)
	require.Equal(t, "y", next(t, c.follows).ID)
	require.NoError(t, b.Apply(t.Context(), put("k", 1)))
	require.ErrorIs(t, a.Apply(t.Context(), put("k", 1)), scheduler.ErrNotLeader)
}

type fakeMember struct {
	*etcdmember.Member
	full atomic.Bool
}

func (m *fakeMember) Full() string {
	if m.full.Load() {
		return "the disk of b"
	}
	return ""
}

func TestAFullFollowerStopsTheLeadersWrites(t *testing.T) {
	t.Parallel()
	m, _ := startEtcd(t, etcdmember.Config{})
	leader, disk := stand(t, "a", m.Client, m), &fakeMember{Member: m}
	next(t, leader.leads)
	disk.full.Store(true)
	stand(t, "b", m.Client, disk)
	var err error
	eventually.True(t, func() bool { err = leader.Apply(t.Context(), put("k", 1)); return err != nil }, "a write fails")
	require.EqualError(t, err, "the scheduler's storage is full: the disk of b")
	require.NoError(t, leader.Apply(t.Context(), []scheduler.Change{{Key: "k"}}))
	disk.full.Store(false)
	eventually.True(t, func() bool { return leader.Apply(t.Context(), put("k", 1)) == nil }, "writes work again")
}

func TestDataOfOthersIsLeftAlone(t *testing.T) {
	t.Parallel()
	m, _ := startEtcd(t, etcdmember.Config{})
	for _, c := range []struct{ prefix, key, want string }{
		{"dapr/", "jobs/app||default||shop||a", "choose another --etcd-key-prefix"},
		{"later/", "format", `later/format is "2", and this release knows format 1`},
	} {
		written, err := m.Client.Put(t.Context(), c.prefix+c.key, "2")
		require.NoError(t, err)
		err = etcdstore.New(c.prefix, etcdstore.Candidate{ID: "a"}, etcdstore.Options{}).Campaign(t.Context(), m.Client, m, nil)
		require.ErrorIs(t, err, etcdstore.ErrFormat)
		require.ErrorContains(t, err, c.want)
		after, err := m.Client.Get(t.Context(), c.prefix+c.key)
		require.NoError(t, err)
		require.Equal(t, written.Header.Revision, after.Header.Revision, "nothing is written")
	}
}

func TestHistoryDoesNotUseUpTheQuota(t *testing.T) {
	t.Parallel()
	m, _ := startEtcd(t, etcdmember.Config{Quota: 2 << 20})
	c := stand(t, "a", m.Client, m)
	next(t, c.leads)
	for range 24 {
		eventually.True(t, func() bool { return c.Apply(t.Context(), put("k", 256<<10)) == nil }, "the job is overwritten")
	}
}

// etcd's own alarm refuses the keys of an election too.
func TestARestartEndsTheAlarmSoThatJobsCanBeDeleted(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m, stop := startEtcd(t, etcdmember.Config{Folder: dir, Quota: 2 << 20, Tune: func(e *embed.Config) { e.QuotaBackendBytes = 4 << 20 }})
	_, err := m.Client.Put(t.Context(), "test/format", "1")
	var all []scheduler.Change
	for i := 0; err == nil; i++ {
		all = append(all, scheduler.Change{Key: strconv.Itoa(i)})
		_, err = m.Client.Put(t.Context(), "test/jobs/"+strconv.Itoa(i), strings.Repeat("x", 1<<20))
	}
	require.ErrorIs(t, err, rpctypes.ErrNoSpace)
	stop()

	m, _ = startEtcd(t, etcdmember.Config{Folder: dir, Quota: 2 << 20})
	c := stand(t, "a", m.Client, m)
	next(t, c.leads)
	require.ErrorIs(t, c.Apply(t.Context(), put("k", 1)), scheduler.ErrFull)
	require.NoError(t, c.Apply(t.Context(), all))
	eventually.True(t, func() bool { return c.Apply(t.Context(), put("k", 1)) == nil }, "there is room")
}

func TestOnlyTheFirstForcedStartInARowMarksTheDataAsNew(t *testing.T) {
	t.Parallel()
	m, _ := startEtcd(t, etcdmember.Config{})
	require.NoError(t, etcdstore.New("test/", etcdstore.Candidate{}, etcdstore.Options{}).MarkForced(t.Context(), m.Client, true))
	c := stand(t, "a", m.Client, m)
	next(t, c.leads)
	marks := func(forced bool) bool {
		before, err := c.Note(t.Context(), schedulerapi.CreatedNote)
		require.NoError(t, err)
		require.NoError(t, c.MarkForced(t.Context(), m.Client, forced))
		after, err := c.Note(t.Context(), schedulerapi.CreatedNote)
		require.NoError(t, err)
		restored, err := c.Note(t.Context(), schedulerapi.RestoredNote)
		require.NoError(t, err)
		require.Equal(t, after, restored)
		return before != after
	}
	assert.Equal(t, []bool{false, false, true, false}, []bool{marks(true), marks(false), marks(true), marks(true)})
}

func TestTheNotesOfANamespaceCanBeDeleted(t *testing.T) {
	t.Parallel()
	m, _ := startEtcd(t, etcdmember.Config{})
	c := stand(t, "a", m.Client, m)
	next(t, c.leads)
	stays := map[string]bool{schedulerapi.NotesOf("shop") + "a": false, schedulerapi.NotesOf("shop-2") + "a": true, schedulerapi.CreatedNote: true}
	for key := range stays {
		require.NoError(t, c.SetNote(t.Context(), key, "text"))
	}
	require.NoError(t, c.DeleteNotes(t.Context(), schedulerapi.NotesOf("shop")))
	for key, want := range stays {
		text, err := c.Note(t.Context(), key)
		require.NoError(t, err)
		assert.Equal(t, want, text != "", key)
	}
}

func TestASealLocksOutOlderReleases(t *testing.T) {
	t.Parallel()
	m, _ := startEtcd(t, etcdmember.Config{})
	value := func(suffix string) (text string, created int64) {
		all, err := m.Client.Get(t.Context(), "", clientv3.WithPrefix())
		require.NoError(t, err)
		for _, kv := range all.Kvs {
			if strings.HasSuffix(string(kv.Key), suffix) {
				return string(kv.Value), kv.CreateRevision
			}
		}
		return "", 0
	}
	leader := stand(t, "b", dial(t, m), nil)
	next(t, leader.leads)
	entered := map[string]int64{}
	for _, id := range []string{"a", "c"} {
		follower := stand(t, id, dial(t, m), nil)
		next(t, follower.follows)
		require.ErrorIs(t, follower.SetSeal(t.Context(), true, "move", "left"), scheduler.ErrNotLeader)
		_, entered[id] = value("leadership/" + id)
	}

	require.NoError(t, leader.SetSeal(t.Context(), true, "move", "left"))
	format, _ := value("format")
	require.Equal(t, "1, jobs moved away", format)
	for id, before := range entered {
		_, now := value("leadership/" + id)
		require.NotEqual(t, before, now, "%s must read the format again", id)
	}
	require.NoError(t, leader.SetSeal(t.Context(), false, "move", "arrived"))
	format, _ = value("format")
	require.Equal(t, "1", format)
}
