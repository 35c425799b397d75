package schedulerservice

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/pgstore"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// checkPostgreSQL is the command "scheduler check-postgresql", which "dapr upgrade -k" runs in a pod.
func checkPostgreSQL(ctx context.Context, args []string, env service.LookupEnv, stdout io.Writer) error {
	fs := pflag.NewFlagSet("scheduler check-postgresql", pflag.ContinueOnError)
	fs.Usage = func() {}
	var o postgresqlOptions
	fs.StringVar(&o.file, connectionFileFlag, "", "file with the connection string (default: the string in "+connectionVariable+")")
	created := fs.String("created", "", "creation time of the data that the database must have, as in the ConfigMap "+schedulerapi.RecoveryConfigMap)
	receives := fs.Bool("receives-jobs", false, "accept a database without that data, unless a move would overwrite other jobs")
	switch err := fs.Parse(args); {
	case errors.Is(err, pflag.ErrHelp):
		fmt.Fprintf(stdout, "Checks that the scheduler can use a database, and changes nothing.\n\nFlags:\n%s", fs.FlagUsages())
		return nil
	case err != nil:
		return service.Usagef("%v", err)
	}
	if err := o.validate(fs, env); err != nil {
		return err
	}
	if o.source == nil || fs.NArg() > 0 {
		return service.Usagef("give the connection string with --%s or %s", connectionFileFlag, connectionVariable)
	}
	jobs, notes, err := checkPatiently(ctx, o.source)
	if err != nil {
		return err
	}
	otherData := notes[schedulerapi.CreatedNote] != *created
	switch {
	case otherData && *receives && Occupied(notes, jobs):
		return fmt.Errorf("the database has %s of another scheduler; use another database or schema, or drop the tables dapr_scheduler_*", quantity.Count(jobs, "job"))
	case otherData && !*receives && *created != "":
		return errors.New("the database does not have this scheduler's jobs; name the one that has them, or a copy of it")
	}
	fmt.Fprintf(stdout, "The scheduler can use the database, which has %s\n", quantity.Count(jobs, "job"))
	return nil
}

// checkPatiently is pgstore.Check, but waits for a proxy that starts beside this process.
func checkPatiently(ctx context.Context, source pgstore.Source) (jobs int, notes map[string]string, err error) {
	const pause = 250 * time.Millisecond
	deadline := time.Now().Add(deadpeer.LateProxyTimeout)
	for {
		jobs, notes, err = pgstore.Check(ctx, source)
		mayPass := deadpeer.LateProxyMayCause(err) && time.Now().Before(deadline)
		if !mayPass || !backoff.Sleep(ctx, pause) {
			return jobs, notes, err
		}
	}
}
