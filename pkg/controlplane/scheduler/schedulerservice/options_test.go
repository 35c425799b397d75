package schedulerservice

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdmember"
)

func noEnv(string) (string, bool) { return "", false }

func parse(args string) (*options, error) {
	fs := pflag.NewFlagSet("scheduler", pflag.ContinueOnError)
	o := defineFlags(fs)
	if err := fs.Parse(strings.Fields(args)); err != nil {
		return nil, err
	}
	return o, o.validate(noEnv)
}

func TestFlagsOfDaprsChart(t *testing.T) {
	o, err := parse(`--listen-address=0.0.0.0 --id s1 --etcd-initial-cluster s0=https://s0.example:2380,s1=https://s1.example:2380
		--etcd-embed=true --etcd-client-port 2379 --etcd-data-dir=/data --etcd-space-quota=9.2E --etcd-compaction-mode=revision
		--etcd-compaction-retention=1000000 --etcd-snapshot-count=100000 --etcd-max-snapshots=10 --etcd-max-wals=11
		--etcd-backend-batch-limit=12 --etcd-backend-batch-interval=13ms --etcd-max-txn-ops=1400 --etcd-metrics=extensive
		--etcd-experimental-bootstrap-defrag-threshold-megabytes=15 --etcd-initial-election-tick-advance=false
		--tls-enabled --trust-domain=cluster.local --workers=2048`)
	require.NoError(t, err)
	require.Equal(t, "s1.example", o.host(noEnv))
	require.Equal(t, []int64{etcdmember.MaxQuota, 15 << 20}, []int64{o.member.Quota, o.member.DefragThreshold})
	e := embed.NewConfig()
	o.member.Tune(e)
	require.Equal(t, []any{"revision", "1000000", uint64(100000), uint(10), uint(11), 12, "13ms", uint(1400), "extensive", false}, []any{
		e.AutoCompactionMode, e.AutoCompactionRetention, e.SnapshotCount, e.MaxSnapFiles, e.MaxWalFiles,
		e.BackendBatchLimit, e.BackendBatchInterval.String(), e.MaxTxnOps, e.Metrics, e.InitialElectionTickAdvance,
	})
}

func TestBadFlags(t *testing.T) {
	const own = "--etcd-embed=false --etcd-client-endpoints=h:1 "
	for args, want := range map[string]string{
		"--mode=docker":                       "use standalone or kubernetes",
		"--mode=kubernetes --tls-enabled":     "NAMESPACE is missing",
		"--id=../a":                           "a name has up to 128",
		"--override-broadcast-host-port=host": "use HOST:PORT",
		"--etcd-initial-cluster=a=h:1":        "is not of the form",
		"--etcd-initial-cluster=a=http://h:1": "is not in --etcd-initial-cluster",
		"--etcd-client-endpoints=h:1":         "cannot use --etcd-client-endpoints with --etcd-embed",
		"--etcd-client-password=p":            "cannot use --etcd-client-password with --etcd-embed",
		"--etcd-embed=false":                  "must specify --etcd-client-endpoints",
		own + "--etcd-client-username=u":      "set both",
		own + "--etcd-client-key-file=k":      "set both",
		"--etcd-space-quota=2GB":              "such as 500Mi or 2Gi",
		"--etcd-space-quota=500m":             "use at least 1Mi",
		"--etcd-compaction-mode=never":        "use periodic or revision",
		"--etcd-compaction-mode=revision":     "use a number such as 10000",
		"--etcd-compaction-retention=-5m":     "use a duration of at least 1s",
		"--etcd-backend-batch-limit=-1":       "must not be negative",
		"--etcd-max-txn-ops=100":              "use at least 128",
		"--scaler-wake-after-restore=30s":     "use at least 2m0s, or 0",
		"--postgresql-installation=a":         "needs a database",
		"--move-jobs-to=redis":                "use etcd or postgresql",
		"--move-jobs-to=etcd":                 "needs both stores",
		"--etcd-metrics=all":                  "use basic or extensive",

		"--id=a --etcd-initial-cluster=a=http://h:1,b=http://h:2 --tls-enabled":            "use https with --tls-enabled",
		"--id=b --etcd-initial-cluster=a=http://h:1,b=http://h:2 --etcd-force-new-cluster": "is for one replica only",
	} {
		_, err := parse(args)
		require.ErrorContains(t, err, want, args)
	}
}

func TestMissingConnectionStringIsRefusedAndNotQuoted(t *testing.T) {
	for _, path := range []string{"", "postgres://shop:hunter2@db/shop"} {
		_, err := parse("--postgresql-connection-string-file=" + path)
		require.ErrorContains(t, err, "read the file with the connection string")
		require.NotContains(t, err.Error(), "hunter2")
	}
	o := defineFlags(pflag.NewFlagSet("scheduler", pflag.ContinueOnError))
	err := o.validate(func(name string) (string, bool) { return "", name == connectionVariable })
	require.ErrorContains(t, err, connectionVariable+": the connection string is empty")
}

func TestTheOtherStoreIsRefusedWithoutAMove(t *testing.T) {
	validate := func(env map[string]string, args ...string) error {
		o := defineFlags(pflag.NewFlagSet("scheduler", pflag.ContinueOnError))
		require.NoError(t, o.flags.Parse(args))
		return o.validate(func(name string) (string, bool) { return env[name], env[name] != "" })
	}
	env := map[string]string{connectionVariable: "postgres://db/jobs"}
	require.NoError(t, validate(env), "a new installation")
	env[recordedCreatedVariable] = "then"
	require.ErrorContains(t, validate(env), "its jobs are in etcd")
	require.NoError(t, validate(env, "--move-jobs-to=postgresql"))
	env[recordedStoreVariable] = "postgresql"
	require.NoError(t, validate(env))
	delete(env, connectionVariable)
	require.ErrorContains(t, validate(env), "its jobs are in PostgreSQL")
}
