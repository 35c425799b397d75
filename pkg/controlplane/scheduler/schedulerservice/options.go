package schedulerservice

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"go.etcd.io/etcd/server/v3/embed"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdmember"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

const (
	// An embedded etcd has the names of Dapr's keys, for the tools that count them. An etcd of the user may hold
	// Dapr's own jobs under these names.
	embeddedPrefix = "dapr/"
	externalPrefix = schedulerapi.ExternalPrefix

	minQuota = 1 << 20
	// minWake leaves a margin above the minute after which a sidecar says again that it recovers.
	minWake = 2 * time.Minute
)

// options are the values of the flags.
type options struct {
	flags *pflag.FlagSet

	id                            string
	address                       string
	port, adminPort               *int
	broadcast                     string
	scalerPort                    *int
	wakeAfterRestore              time.Duration
	maxMemory, maxNamespaceMemory size

	mode            string
	namespace       string // of the control plane
	kubeconfig      string
	watchNamespaces bool

	tls                                     bool
	trustDomain, anchorsFile, sentryAddress string

	postgresql postgresqlOptions
	moveTo     schedulerapi.StoreKind

	embed   bool
	prefix  string
	cluster string
	member  etcdmember.Config
	tuning  tuning

	endpoints                 []string
	username, password        string
	caFile, certFile, keyFile string
}

// tuning is the flags for an embedded etcd that need a conversion, or that go to etcd as they are.
type tuning struct {
	clientPort                 *int
	clientAddress              string
	quota                      size
	compactionMode, retention  string
	snapshotCount              uint64
	maxSnapshots, maxWALs      uint
	batchLimit                 int
	batchInterval              time.Duration
	maxTxnOps, defragMegabytes uint
	tickAdvance, forceNew      bool
	metrics                    string
}

func defineFlags(fs *pflag.FlagSet) *options {
	o := &options{flags: fs, maxMemory: size{"2Gi", 2 << 30}}
	fs.StringVar(&o.id, "id", "dapr-scheduler-server-0", "name of this replica")
	o.port = service.Port(fs, "port", 50006, "port for sidecars and replicas")
	fs.StringVar(&o.address, "listen-address", "", "address for sidecars and replicas (default: all addresses)")
	o.adminPort = service.Port(fs, "admin-port", 50007, "port on loopback for dapr scheduler, which reaches the jobs of all apps")
	fs.StringVar(&o.broadcast, "override-broadcast-host-port", "", "HOST:PORT at which sidecars reach this replica (default: its own address)")
	fs.Var(&o.maxMemory, "max-jobs-memory", "limit for all jobs and reminders together")
	fs.Var(&o.maxNamespaceMemory, "max-namespace-jobs-memory", "quota for the jobs and reminders of each namespace (default, and at most: about 90 % of what the other namespaces leave)")
	o.scalerPort = service.Port(fs, "scaler-port", 0, "port on which anyone can read the demand of apps, as KEDA's external scaler, such as 50008 (default: off)")
	fs.DurationVar(&o.wakeAfterRestore, "scaler-wake-after-restore", 5*time.Minute,
		"after the data was lost or restored, the scaler wakes each app once, and keeps it awake for this long until a workflow worker connects; 0 wakes none")
	fs.StringVar(&o.mode, "mode", "standalone", "standalone or kubernetes")
	fs.StringVar(&o.kubeconfig, "kubeconfig", "", "kubeconfig file (default: the pod's service account)")
	fs.BoolVar(&o.watchNamespaces, "watch-namespaces", true, "with --mode kubernetes, delete the jobs of a namespace that is deleted, unless PostgreSQL has them")
	fs.BoolVar(&o.tls, "tls-enabled", false, "require certificates of sidecars and replicas")
	fs.StringVar(&o.trustDomain, "trust-domain", "localhost", "trust domain of the control plane")
	fs.StringVar(&o.anchorsFile, "trust-anchors-file", "/var/run/secrets/dapr.io/tls/ca.crt", "PEM file of the roots to trust")
	fs.StringVar(&o.sentryAddress, "sentry-address", "", "address of the certificate authority (default: dapr-sentry.NAMESPACE.svc:443)")
	fs.StringVar(&o.member.IdentityFolder, "identity-directory-write", "", "directory for the certificate and key that the embedded etcd reads (default: that of its data)")
	fs.Uint32("workers", 2048, "no effect: firings need no workers")

	o.postgresql.defineFlags(fs)
	fs.StringVar((*string)(&o.moveTo), "move-jobs-to", "", "etcd or postgresql: open both stores, move the jobs to this one unless they are there, and serve from it")

	fs.BoolVar(&o.embed, "etcd-embed", true, "run etcd in this process")
	fs.StringVar(&o.prefix, "etcd-key-prefix", "", "what all keys begin with (default: "+embeddedPrefix+" in the embedded etcd, else "+externalPrefix+")")
	fs.StringSliceVar(&o.endpoints, "etcd-client-endpoints", nil, "addresses of your own etcd, separated by commas")
	fs.StringVar(&o.username, "etcd-client-username", "", "user of your own etcd")
	fs.StringVar(&o.password, "etcd-client-password", "", "password of that user")
	fs.StringVar(&o.caFile, "etcd-client-ca-file", "", "PEM file of the roots for your own etcd (default: the system's, for https endpoints)")
	fs.StringVar(&o.certFile, "etcd-client-cert-file", "", "PEM file of a certificate for your own etcd")
	fs.StringVar(&o.keyFile, "etcd-client-key-file", "", "PEM file of that certificate's key")

	t := &o.tuning
	t.quota = size{"9.2E", etcdmember.MaxQuota}
	fs.StringVar(&o.cluster, "etcd-initial-cluster", "", "all replicas as NAME=URL, separated by commas (default: only this one, at http://localhost:2380)")
	fs.StringVar(&o.member.Folder, "etcd-data-dir", "./data", "directory for the data of the embedded etcd")
	t.clientPort = service.Port(fs, "etcd-client-port", 2379, "port of the embedded etcd on loopback, for etcdctl")
	fs.StringVar(&t.clientAddress, "etcd-client-listen-address", "localhost", "no effect: that port has no authentication, and stays on loopback")
	fs.Var(&t.quota, "etcd-space-quota", "size of the data at which no more jobs are taken")
	fs.StringVar(&t.compactionMode, "etcd-compaction-mode", "periodic", "periodic or revision")
	fs.StringVar(&t.retention, "etcd-compaction-retention", "10m", "the most history to keep: a duration, or a number of revisions")
	fs.Uint64Var(&t.snapshotCount, "etcd-snapshot-count", 2000, "number of transactions between two snapshots")
	fs.UintVar(&t.maxSnapshots, "etcd-max-snapshots", 5, "number of snapshot files to keep; 0 keeps all")
	fs.UintVar(&t.maxWALs, "etcd-max-wals", 5, "number of log files of 64 MB to keep; 0 keeps all")
	fs.IntVar(&t.batchLimit, "etcd-backend-batch-limit", 10000, "the most operations before the database file is written")
	fs.DurationVar(&t.batchInterval, "etcd-backend-batch-interval", 100*time.Millisecond, "the longest time before the database file is written")
	fs.UintVar(&t.maxTxnOps, "etcd-max-txn-ops", 10000, "the most operations in a transaction")
	fs.UintVar(&t.defragMegabytes, "etcd-experimental-bootstrap-defrag-threshold-megabytes", 100, "defragment when that frees this much; with 0, only when the storage is full")
	fs.BoolVar(&t.tickAdvance, "etcd-initial-election-tick-advance", false, "hold etcd's first election sooner")
	fs.StringVar(&t.metrics, "etcd-metrics", "basic", "basic, or extensive for histograms of etcd's calls")
	fs.BoolVar(&t.forceNew, "etcd-force-new-cluster", false, "drop the other members from this replica's data; for one start, after they are lost")
	return o
}

// validate checks the flags, and fills in the defaults that depend on others.
func (o *options) validate(env service.LookupEnv) error {
	o.namespace = cmp.Or(env.Get("NAMESPACE"), "default")
	o.sentryAddress = cmp.Or(o.sentryAddress, fmt.Sprintf("dapr-sentry.%s.svc:443", o.namespace))
	if o.mode != "standalone" && o.mode != "kubernetes" {
		return service.Usagef("--mode %q: use standalone or kubernetes", o.mode)
	}
	if o.tls && o.kubernetes() && env.Get("NAMESPACE") == "" {
		return service.Usagef("environment variable NAMESPACE is missing: set it to the control plane's namespace, such as dapr-system")
	}
	if o.wakeAfterRestore != 0 && o.wakeAfterRestore < minWake {
		return service.Usagef("--scaler-wake-after-restore %s: use at least %s, or 0", o.wakeAfterRestore, minWake)
	}
	if *o.scalerPort == 0 {
		o.wakeAfterRestore = 0
	}
	if err := etcdmember.ValidateName(o.id); err != nil {
		return service.Usagef("--id %q: %v", o.id, err)
	}
	if host, port, err := net.SplitHostPort(o.broadcast); o.broadcast != "" && (err != nil || host == "" || port == "") {
		return service.Usagef("--override-broadcast-host-port %q: use HOST:PORT", o.broadcast)
	}
	if o.prefix != "" && !strings.HasSuffix(o.prefix, "/") {
		o.prefix += "/"
	}
	var err error
	if o.member.Peers, err = etcdmember.ParsePeers(cmp.Or(o.cluster, o.id+"=http://localhost:2380")); err != nil {
		return service.Usagef("--etcd-initial-cluster: %v", err)
	}
	if err := o.postgresql.validate(o.flags, env); err != nil {
		return err
	}
	return cmp.Or(o.validateMove(), o.validateEtcd(), o.checkRecordedStore(env))
}

func (o *options) validateEtcd() error {
	if o.postgresql.source != nil && o.moveTo == "" && !o.embed && len(o.endpoints) == 0 {
		return nil
	}
	if o.embed {
		return o.validateEmbedded()
	}
	o.prefix = cmp.Or(o.prefix, externalPrefix)
	switch {
	case len(o.endpoints) == 0 || slices.Contains(o.endpoints, ""):
		return service.Usagef("must specify --etcd-client-endpoints when not using embedded etcd: give HOST:PORT of its members, separated by commas")
	case (o.username == "") != (o.password == ""):
		return service.Usagef("--etcd-client-username and --etcd-client-password belong together: set both")
	case (o.certFile == "") != (o.keyFile == ""):
		return service.Usagef("--etcd-client-cert-file and --etcd-client-key-file belong together: set both")
	}
	return nil
}

func (o *options) validateEmbedded() error {
	o.prefix = cmp.Or(o.prefix, embeddedPrefix)
	for _, name := range []string{"endpoints", "username", "password", "ca-file", "cert-file", "key-file"} {
		if f := o.flags.Lookup("etcd-client-" + name); f.Value.String() != f.DefValue {
			return service.Usagef("cannot use --%s with --etcd-embed: for your own etcd, add --etcd-embed=false", f.Name)
		}
	}
	if _, ok := o.self(); !ok {
		return service.Usagef("--id %q is not in --etcd-initial-cluster: add %[1]s=URL there, or use one of its names", o.id)
	}
	for _, peer := range o.member.Peers {
		if len(o.member.Peers) > 1 && strings.HasPrefix(peer.URL, "https:") != o.tls {
			return service.Usagef("--etcd-initial-cluster has %s: use https with --tls-enabled, and http without", peer.URL)
		}
	}
	t := &o.tuning
	if err := t.validate(); err != nil {
		return err
	}
	if t.forceNew && len(o.member.Peers) > 1 {
		return service.Usagef("--etcd-force-new-cluster is for one replica only: remove the others from --etcd-initial-cluster, and delete their data")
	}
	m := &o.member
	m.Name, m.ListenAddress, m.ClientPort = o.id, o.address, *t.clientPort
	// This is where Dapr's scheduler has its data. The Testcontainers module for Java makes only this directory writable.
	m.Fallback = filepath.Join(m.Folder, o.namespace+"-"+o.id, "dapr-0.1")
	m.Quota, m.DefragThreshold = t.quota.bytes, int64(min(t.defragMegabytes, 1<<30))<<20
	m.Tune = func(e *embed.Config) {
		e.AutoCompactionMode, e.AutoCompactionRetention = t.compactionMode, t.retention
		e.SnapshotCount, e.MaxSnapFiles, e.MaxWalFiles = t.snapshotCount, t.maxSnapshots, t.maxWALs
		e.BackendBatchLimit, e.BackendBatchInterval, e.MaxTxnOps = t.batchLimit, t.batchInterval, t.maxTxnOps
		e.InitialElectionTickAdvance, e.Metrics = t.tickAdvance, t.metrics
		e.ForceNewCluster = t.forceNew
	}
	return nil
}

func (t *tuning) validate() error {
	count, countErr := strconv.Atoi(t.retention)
	duration, durationErr := schedule.ParseDuration(t.retention)
	isCount := countErr == nil && count >= 0
	switch {
	case t.quota.bytes < minQuota:
		return service.Usagef("--etcd-space-quota %s: use at least 1Mi", t.quota.text)
	case t.compactionMode != "periodic" && t.compactionMode != "revision":
		return service.Usagef("--etcd-compaction-mode %q: use periodic or revision", t.compactionMode)
	case t.compactionMode == "revision" && !isCount:
		return service.Usagef("--etcd-compaction-retention %q: with --etcd-compaction-mode revision, use a number such as 10000", t.retention)
	case !isCount && (durationErr != nil || duration < time.Second):
		return service.Usagef("--etcd-compaction-retention %q: use a duration of at least 1s, such as 10m", t.retention)
	case t.batchLimit < 0 || t.batchInterval < 0:
		return service.Usagef("--etcd-backend-batch-limit and --etcd-backend-batch-interval must not be negative")
	case t.maxTxnOps < scheduler.MaxBatchChanges:
		return service.Usagef("--etcd-max-txn-ops %d: use at least %d", t.maxTxnOps, scheduler.MaxBatchChanges)
	case t.metrics != "basic" && t.metrics != "extensive":
		return service.Usagef("--etcd-metrics %q: use basic or extensive", t.metrics)
	}
	return nil
}

func (o *options) kubernetes() bool { return o.mode == "kubernetes" }

// self returns this replica's entry in --etcd-initial-cluster.
func (o *options) self() (etcdmember.Peer, bool) {
	i := slices.IndexFunc(o.member.Peers, func(p etcdmember.Peer) bool { return p.Name == o.id })
	if i < 0 {
		return etcdmember.Peer{}, false
	}
	return o.member.Peers[i], true
}

// host returns the name or address at which others reach this replica.
func (o *options) host(env service.LookupEnv) string {
	self, listed := o.self()
	address := strings.Trim(o.address, "[]")
	switch {
	case address != "" && !net.ParseIP(address).IsUnspecified():
		return address
	case listed && !freeport.IsLoopback(self.Host()):
		return self.Host()
	case env.Get("DAPR_HOST_IP") != "":
		return strings.Trim(env.Get("DAPR_HOST_IP"), "[]")
	case o.kubernetes():
		return fmt.Sprintf("%s.dapr-scheduler-server.%s.svc", o.id, o.namespace)
	}
	addresses, _ := net.InterfaceAddrs() // without any, loopback remains
	for _, address := range addresses {
		if network, ok := address.(*net.IPNet); ok && network.IP.To4() != nil && network.IP.IsGlobalUnicast() {
			return network.IP.String()
		}
	}
	return "127.0.0.1"
}

// size is a flag for a number of bytes, written as in Kubernetes.
type size struct {
	text  string
	bytes int64
}

func (s *size) String() string { return s.text }
func (*size) Type() string     { return "size" }

func (s *size) Set(text string) error {
	quantity, err := resource.ParseQuantity(text)
	if err != nil || quantity.Sign() <= 0 {
		return errors.New("must be a number of bytes, such as 500Mi or 2Gi")
	}
	s.text, s.bytes = text, int64(min(quantity.AsApproximateFloat64(), etcdmember.MaxQuota))
	return nil
}
