package schedulerservice

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/pflag"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdmember"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/pgstore"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

const (
	// No flag takes the connection string itself, because every user of a machine can read the arguments.
	connectionFileFlag = "postgresql-connection-string-file"
	connectionVariable = "DAPR_SCHEDULER_POSTGRESQL_CONNECTION_STRING"

	defaultInstallation = "default"
)

// postgresqlOptions are the flags for PostgreSQL.
type postgresqlOptions struct {
	file, installation string
	// source is set by validate, and stays nil without a connection string.
	source pgstore.Source
}

func (o *postgresqlOptions) defineFlags(fs *pflag.FlagSet) {
	fs.StringVar(&o.file, connectionFileFlag, "",
		"file with the connection string of a PostgreSQL that keeps the jobs in place of etcd (default: the string in "+connectionVariable+", if set)")
	fs.StringVar(&o.installation, "postgresql-installation", "",
		"name that all replicas share; a new name takes the jobs over, and locks the old one out (default: unique in Kubernetes, else "+defaultInstallation+")")
}

// validate refuses an empty flag or variable, because a script with a missing secret would otherwise start an empty etcd.
func (o *postgresqlOptions) validate(fs *pflag.FlagSet, env service.LookupEnv) error {
	origin := "--" + connectionFileFlag
	switch text, isSet := env(connectionVariable); {
	case fs.Changed(connectionFileFlag):
		o.source = o.readFile
	case isSet:
		origin = connectionVariable
		o.source = func() (string, error) { return text, nil }
	case o.installation != "":
		return service.Usagef("--postgresql-installation needs a database: set %s", origin)
	default:
		return nil
	}
	if err := o.source.Validate(); err != nil {
		return service.Usagef("%s: %v", origin, err)
	}
	if err := etcdmember.ValidateName(cmp.Or(o.installation, defaultInstallation)); err != nil {
		return service.Usagef("--postgresql-installation %q: %v", o.installation, err)
	}
	return nil
}

// readFile leaves the path out of its error, because a user may have given the connection string in its place.
func (o *postgresqlOptions) readFile() (string, error) {
	text, err := textfile.Read(o.file)
	if err != nil {
		return "", fmt.Errorf("read the file with the connection string: %w", textfile.Cause(err))
	}
	return string(text), nil
}

// campaignInPostgreSQL takes part in the election until ctx ends.
func (r *replica) campaignInPostgreSQL(ctx context.Context, lead func(context.Context) error) error {
	if r.options.postgresql.installation == "" && r.cluster == nil {
		var replicas []string
		for _, peer := range r.options.member.Peers {
			replicas = append(replicas, peer.Name)
		}
		r.postgresql.ExpectOnly(replicas)
	}
	for warned := false; ; warned = true {
		installation, err := r.installation(ctx)
		if err == nil {
			r.Log.Info("This scheduler uses PostgreSQL", "installation", installation)
			return r.postgresql.Campaign(ctx, installation, lead)
		}
		r.router.wait(err)
		if !warned && ctx.Err() == nil {
			r.Log.Warn("Waiting for the Kubernetes API", "error", err)
		}
		if !backoff.Sleep(ctx, time.Second) {
			return nil
		}
	}
}

// installation returns what tells this control plane from another one on the same database. In Kubernetes that is the
// UID of a ConfigMap, which survives upgrades, and which no backup can bring to another cluster.
func (r *replica) installation(ctx context.Context) (string, error) {
	if name := r.options.postgresql.installation; name != "" || r.cluster == nil {
		return cmp.Or(name, defaultInstallation), nil
	}
	type identified struct {
		Metadata metav1.ObjectMeta `json:"metadata"`
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	known, err := kubeapi.Of[identified](r.cluster, "", "v1", "configmaps").Get(ctx, r.options.namespace, schedulerapi.RecoveryConfigMap)
	if err != nil {
		return "", fmt.Errorf("the ConfigMap %s identifies this installation to PostgreSQL; let the scheduler read it, or set --postgresql-installation: %w", schedulerapi.RecoveryConfigMap, err)
	}
	return cmp.Or(string(known.Metadata.UID), defaultInstallation), nil
}

// reportLostWrites moves schedulerapi.LostWritesNote to the ConfigMap, where "dapr doctor" finds it.
func (r *replica) reportLostWrites(ctx context.Context) error {
	at, err := r.store.Note(ctx, schedulerapi.LostWritesNote)
	if err != nil || at == "" {
		return err
	}
	if err := r.record(ctx, map[string]string{schedulerapi.LostKey: at, schedulerapi.LostWritesKey: at}); err != nil {
		return err
	}
	return r.store.DeleteNotes(ctx, schedulerapi.LostWritesNote)
}
