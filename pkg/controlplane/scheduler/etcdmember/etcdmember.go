// Package etcdmember runs one member of the scheduler's own etcd in this process. It joins and leaves the other members,
// and keeps its database small and its disk from filling up.
package etcdmember

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/disk"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

const (
	// MaxQuota is a quota that no disk reaches, in bytes.
	MaxQuota = 1 << 50

	// catchUpEntries is how many entries of the log stay in memory for a slow member. One holds a whole batch.
	catchUpEntries = 1000
	// callTimeout is the limit for a call to etcd or to another member.
	callTimeout = 5 * time.Second
	// handOverTime is how long a member that stops may try to make another one etcd's leader.
	handOverTime = 2 * time.Second
)

var errRootsChanged = errors.New("the trusted roots have changed")

// Config describes a member. Name, Folder and Peers are required.
type Config struct {
	// Name is one of Peers.
	Name string
	// Folder has the member's data in NAME.etcd, and may have other things.
	Folder string
	// Fallback, if it exists, replaces Folder when it has the member's data already or when Folder cannot be written.
	Fallback string
	// Peers are all members. The first one founds the cluster.
	Peers []Peer
	// ListenAddress is where the port for peers opens, unless the member's URL is on loopback. Empty means everywhere.
	ListenAddress string
	// ClientPort opens on loopback, for tools such as etcdctl. 0 takes a free one.
	ClientPort int

	// Identity, if set, is ready, and is the identity that all peers must have. Their URLs are then https.
	Identity *security.Provider
	// IdentityFolder is where etcd reads the certificate and its key. The default is the directory of the data.
	IdentityFolder string

	// Quota is the size of the data at which the member is full, in bytes. The default is MaxQuota.
	Quota int64
	// DefragThreshold is how many bytes a defragmentation must free, unless the member is full. 0 means never.
	DefragThreshold int64
	// Tune may change etcd's settings.
	Tune func(*embed.Config)

	// DiskFree is disk.Free by default.
	DiskFree func(path string) (uint64, error)
	// Space is called about once a second with the bytes that the data takes, and those left until the member is full.
	Space func(used, room int64)
	// Log is silent by default.
	Log *slog.Logger
	// Wait is called with the reason whenever the member does not serve yet.
	Wait func(reason error)
	// Promotions gets the operator's requests to found a new cluster with this member's data. Each is a channel with
	// room for the response, which is an error unless all other members have lost theirs.
	Promotions <-chan chan<- error
	// Wanted, if set, returns the names of the members that are to go on running, and may block for some seconds. The others
	// leave the cluster when they stop, which delays the end of Run until the first of Peers has removed them. None leaves
	// unless that one is wanted.
	Wanted func(context.Context) ([]string, error)
	// Restart replaces the process with a new one, when etcd would end it for a full disk. It returns only if it fails.
	Restart func() error

	promoted bool
	began    time.Time
	stopping <-chan struct{}
	// smallDisk is the size of the disk in bytes if that is below smallDiskLimit, and else 0.
	smallDisk int64
	// keptLogs is how many files purgeLog keeps, or 0 if it has nothing to do.
	keptLogs uint
}

// A Member is a running member of etcd.
type Member struct {
	// Client calls the member without the network.
	Client *clientv3.Client
	// ClientAddress is the host and port for other clients.
	ClientAddress string
	// Promoted says that the member has founded a new cluster after one of Config.Promotions. It may lack the last
	// changes of the old one.
	Promoted bool

	config    *Config
	server    *etcdserver.EtcdServer
	hardQuota int64 // negative for none
	allocated int64 // how many bytes of the database's file have their blocks
	admitting sync.Mutex
}

// Alone reports whether the cluster has no other member, and expects none.
func (m *Member) Alone() bool {
	return len(m.config.Peers) == 1 && len(m.server.Cluster().Members()) == 1
}

// Read returns at most limit keys that are at least from and less than end. The member may be behind the others.
func (m *Member) Read(ctx context.Context, from, end string, limit int) ([]*mvccpb.KeyValue, error) {
	result, err := m.server.KV().Range(ctx, []byte(from), []byte(end), mvcc.RangeOptions{Limit: int64(limit)})
	if err != nil {
		return nil, err
	}
	return result.KVs, nil
}

// Run starts a member, calls use when most members run, and stops the member when use returns. The context of use
// ends with ctx, or when etcd fails or loses its files.
// When the trusted roots change, which etcd reads only once, it all begins again.
func Run(ctx context.Context, c Config, use func(context.Context, *Member) error) error {
	c.Log, c.Quota = cmp.Or(c.Log, slog.New(slog.DiscardHandler)), min(cmp.Or(c.Quota, MaxQuota), MaxQuota)
	if c.DiskFree == nil {
		c.DiskFree = disk.Free
	}
	if c.Wait == nil {
		c.Wait = func(error) {}
	}
	c.began = time.Now()
	c.stopping = ctx.Done()
	if err := c.makeDataDir(); err != nil && !disk.IsFull(err) {
		return fmt.Errorf("--etcd-data-dir %q must be a directory that this user can write: %w", c.Folder, err)
	}
	c.measureDisk()
	if !c.awaitRoom(ctx) {
		return nil
	}
	c.IdentityFolder = cmp.Or(c.IdentityFolder, c.dataDir())
	// An earlier process may still be ending. etcd itself would wait for ever.
	locking, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	unlock, err := filelock.AcquireContext(locking, filepath.Join(c.dataDir(), "lock"))
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("another scheduler uses %s; stop it, or choose another --id or --etcd-data-dir", c.dataDir())
	}
	if err != nil {
		return fmt.Errorf("--etcd-data-dir %q: %w", c.Folder, err)
	}
	for err = c.run(ctx, use); needsRestart(err); err = c.run(ctx, use) {
		c.promoted = errors.Is(err, errPromoted)
		c.Log.Info("Restarting etcd, because " + err.Error())
		if errors.Is(err, errRemoved) {
			if err := c.setDataAside(); err != nil {
				return errors.Join(err, unlock())
			}
			c.Log.Info("This scheduler joins as a new member. Its old data is in " + c.removedDir())
		}
		if !c.awaitRoom(ctx) {
			return unlock()
		}
	}
	return errors.Join(err, unlock())
}

func needsRestart(err error) bool {
	return errors.Is(err, errRootsChanged) || errors.Is(err, errPromoted) || errors.Is(err, errRemoved)
}

// makeDataDir chooses between Folder and Fallback, and leaves its choice in Folder.
func (c *Config) makeDataDir() error {
	fallback := Config{Name: c.Name, Folder: c.Fallback}
	if _, err := os.Stat(c.Fallback); err != nil || c.hasData() {
		return os.MkdirAll(c.dataDir(), 0o700)
	}
	if !fallback.hasData() && os.MkdirAll(c.dataDir(), 0o700) == nil {
		return nil
	}
	c.Folder = c.Fallback
	return os.MkdirAll(c.dataDir(), 0o700)
}

func (c *Config) dataDir() string { return filepath.Join(c.Folder, c.Name+".etcd") }

func (c *Config) hasData() bool { return wal.Exist(filepath.Join(c.dataDir(), "member", "wal")) }

func (c *Config) self() Peer {
	return c.Peers[slices.IndexFunc(c.Peers, func(p Peer) bool { return p.Name == c.Name })]
}

// run is one life of the member.
func (c *Config) run(parent context.Context, use func(context.Context, *Member) error) error {
	ctx, end := context.WithCancelCause(parent)
	var running sync.WaitGroup
	if c.Identity != nil {
		defer os.Remove(filepath.Join(c.IdentityFolder, identityFile)) // a member that leaves needs its key after ctx has ended
	}
	defer running.Wait()
	defer end(nil)
	result := func(err error) error {
		if parent.Err() != nil {
			return nil //nolint:nilerr // the caller has asked for the end
		}
		return cmp.Or(context.Cause(ctx), err)
	}

	if c.Identity != nil {
		files, err := writeIdentity(c.Identity, c.IdentityFolder)
		if err != nil {
			return err
		}
		running.Go(func() { end(files.keepCurrent(ctx, c.Log)) })
	}
	peers, err := c.servePeers()
	if err != nil {
		return err
	}
	defer peers.close()
	var member atomic.Pointer[Member]
	running.Go(func() { end(c.awaitPromotion(ctx, &member)) })
	etcd, err := c.start(ctx)
	if err != nil {
		c.restartIfFull(err) // etcd may have left its files locked
		return result(err)
	}
	m := &Member{
		Client: v3client.New(etcd.Server), ClientAddress: etcd.Clients[0].Addr().String(), Promoted: c.promoted,
		config: c, server: etcd.Server, hardQuota: etcd.Config().QuotaBackendBytes,
	}
	defer func() {
		end(nil)
		running.Wait()
		if parent.Err() != nil && m.depart(context.WithoutCancel(parent)) {
			defer c.deleteData()
		}
		_ = m.Client.Close() // it has no connection, and returns the error of its context
		defer time.AfterFunc(handOverTime, etcd.Server.HardStop).Stop()
		etcd.Close()
	}()
	files, err := c.guardFiles()
	if err != nil {
		return result(err)
	}
	defer files.Close()
	m.Client.KV = guardedKV{m.Client.KV, files}
	running.Go(func() { end(files.Wait(ctx)) })
	if c.keptLogs > 0 {
		running.Go(func() { end(c.purgeLog(ctx)) })
	}
	m.allocateAhead()
	member.Store(m)
	peers.serve(m)
	running.Go(func() {
		select {
		case <-etcd.Server.StopNotify():
			end(m.explainStop(ctx, fmt.Errorf("etcd has stopped; if the other members have replaced this one, delete %s", c.dataDir())))
		case err := <-etcd.Err():
			end(m.explainStop(ctx, fmt.Errorf("etcd has failed: %w", err)))
		case <-ctx.Done():
		}
	})

	c.Wait(m.explainWait())
	select {
	case <-etcd.Server.ReadyNotify():
	case <-ctx.Done():
		return result(nil)
	}
	c.Log.Info(fmt.Sprintf("etcd serves %s on %s", c.dataDir(), m.ClientAddress))
	if err := cmp.Or(m.promote(ctx), m.updateURL(ctx)); err != nil {
		return result(err)
	}
	running.Go(func() { m.maintain(ctx) })
	return result(use(ctx, m))
}

func (m *Member) explainWait() error {
	members := len(m.server.Cluster().Members())
	if members <= len(m.config.Peers) {
		return errors.New("etcd is starting, which needs most of its members; " + recoverHint)
	}
	advice := "to go on with only this one, start it once with --etcd-force-new-cluster"
	if m.config.Wanted != nil {
		advice = fmt.Sprintf("if their pods have ended, set dapr_scheduler.replicaCount=%d until they are ready, and scale down again", max(members, 3))
	}
	err := fmt.Errorf("the data is from a cluster of %d members, most of which must run; %s", members, advice)
	m.config.Log.Warn(err.Error())
	return err
}

// start starts etcd from its data or, without any, as a new member.
func (c *Config) start(ctx context.Context) (*embed.Etcd, error) {
	for last := ""; ; {
		cluster, err := []Peer{c.self()}, error(nil)
		if !c.hasData() {
			cluster, err = c.findCluster(ctx)
		}
		if err == nil {
			var etcd *embed.Etcd
			// Joining fails if the other members change or stop meanwhile.
			if etcd, err = c.startIn(ctx, cluster); err == nil || len(cluster) == 1 || c.hasData() {
				return etcd, err
			}
		}
		c.Wait(err)
		if err.Error() != last {
			last = err.Error()
			c.Log.Info("Waiting for other schedulers", "reason", err)
		}
		if !backoff.Sleep(ctx, joinPause) {
			return nil, ctx.Err()
		}
	}
}

func (c *Config) startIn(ctx context.Context, cluster []Peer) (*embed.Etcd, error) {
	// etcd's own error would name neither the flag nor who has the port.
	l, err := freeport.Listen("127.0.0.1", c.ClientPort, "--etcd-client-port")
	if err != nil {
		return nil, err
	}
	l.Close()
	own, err := url.Parse(c.self().URL)
	if err != nil {
		return nil, err
	}
	var entries []string
	for _, p := range cluster {
		entries = append(entries, p.Name+"="+p.URL)
	}

	e := embed.NewConfig()
	e.Name, e.Dir = c.Name, c.dataDir()
	e.InitialCluster = strings.Join(entries, ",")
	e.InitialClusterToken = rand.Text() // a member of an earlier cluster must not take this one for its own
	if len(cluster) > 1 {
		e.ClusterState = embed.ClusterStateFlagExisting
	}
	e.StrictReconfigCheck = false // it would delay the third member by five seconds
	e.MaxLearners = maxJoining
	e.ListenPeerUrls, e.AdvertisePeerUrls = nil, []url.URL{*own}
	e.ListenClientUrls = []url.URL{{Scheme: "http", Host: fmt.Sprintf("127.0.0.1:%d", c.ClientPort)}}
	e.AdvertiseClientUrls = e.ListenClientUrls
	e.EnableGRPCGateway = false // a web page could call it
	e.MaxRequestBytes = schedulerapi.MaxRequestSize
	if e.QuotaBackendBytes = c.hardQuota(); e.QuotaBackendBytes > maxHardQuota {
		e.QuotaBackendBytes = -1
	}
	if e.SnapshotCatchUpEntries = catchUpEntries; len(c.Peers) == 1 {
		e.SnapshotCatchUpEntries /= 10
	}
	e.ZapLoggerBuilder = embed.NewZapLoggerBuilder(Logger(ctx, c.Log).WithOptions(
		zap.WithFatalHook(fatalHook{c, zapcore.WriteThenFatal}), zap.WithPanicHook(fatalHook{c, zapcore.WriteThenPanic})))
	if c.Identity != nil {
		if err := c.dialWithIdentity(e); err != nil {
			return nil, err
		}
	}
	if c.Tune != nil {
		c.Tune(e)
	}
	c.fitLogToDisk(e)
	e.ForceNewCluster = e.ForceNewCluster || c.promoted
	etcd, err := embed.StartEtcd(e)
	if err != nil {
		return nil, fmt.Errorf("start etcd in %s: %w", e.Dir, err)
	}
	return etcd, nil
}
