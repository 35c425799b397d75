package state

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

type reencryptOptions struct {
	*options

	request stateapi.ReencryptRequest // only its flags are set
}

// reencrypted is the result for one store. The names in JSON are a contract with scripts.
type reencrypted struct {
	Store string `json:"store"`
	KeyID string `json:"keyId"`
	stateapi.ReencryptTotals
	// Complete says that no row of the app needs another key than KeyID.
	Complete bool `json:"complete"`
	// Error says why the rows were not all read, or why they may need another key again.
	Error string `json:"error,omitempty"`
}

func newCmdReencrypt(parent *options) *cobra.Command {
	opts := &reencryptOptions{options: parent}
	cmd := &cobra.Command{
		Use:   "reencrypt",
		Short: "Rewrite an app's rows with the primary encryption key",
		Long: `Rewrite the values, actor state and workflow histories of a running app with the
primaryEncryptionKey, so that you can remove older keys. Rows that were saved before the
store had a key are encrypted too. If encryptActorState is "false", the rows of actors
and workflows are decrypted instead.

Without --store, the command rewrites each store of the app that has a key. All replicas
must have loaded the same primary key. Rows keep their expiry, and no concurrent write is
lost, but a rewritten value gets a new etag. You can interrupt the command and run it again.

A row that cannot be decrypted is reported and left as it is. The exit code is then 1.`,
		Example: `  dapr state reencrypt --app-id shop
  dapr state reencrypt --kubernetes --app-id shop --store orders --output json`,
		Args: cmdutil.ArgsAsInUse(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error { return opts.run(cmd.Context()) },
	}
	flags := cmd.Flags()
	flags.BoolVar(&opts.request.Shared, "shared", false, "Confirm that all apps with the store's keyPrefix have the same primary key")
	flags.BoolVar(&opts.request.Force, "force", false, "Also rewrite rows without an etag, which can undo a concurrent write")
	flags.BoolVar(&opts.request.AssumeClear, "assume-clear", false, "Also encrypt raw values that begin like base64, which could be truncated encrypted values")
	flags.BoolVar(&opts.request.NoPause, "no-pause", false, "Do not pause between batches, although the app may slow down")
	cmdutil.OutputFlag(cmd, &opts.output, "", "json", "yaml")
	return cmd
}

func (opts *reencryptOptions) run(ctx context.Context) error {
	found, err := opts.sidecars(ctx)
	if err != nil {
		return err
	}
	app, err := sidecars.OpenApp(ctx, found, "keys")
	if err != nil {
		return err
	}
	defer app.Close()
	opts.appID = app.ID
	stores, err := opts.askReplicas(ctx, opts.store)
	if err != nil {
		return err
	}

	var results []reencrypted
	for _, store := range stores {
		result := reencrypted{Store: store.Name, KeyID: store.Keys[0].ID}
		result.ReencryptTotals, err = opts.rewrite(ctx, app.Client, store)
		if err == nil {
			err = opts.checkUnchanged(ctx, store)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			result.Error = err.Error()
		}
		result.Complete = err == nil && len(result.Left) == 0
		results = append(results, result)
		opts.show(result, store)
	}
	if cmdutil.IsData(opts.output) {
		if err := cmdutil.WriteData(opts.IOStreams.Out, opts.output, results); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(results, func(r reencrypted) bool { return !r.Complete }) {
		return cmdutil.ErrSilent
	}
	return nil
}

// terminationTimeout limits the wait for a terminating pod that does not respond.
const terminationTimeout = 2 * time.Minute

// keyReports returns the app's replicas, and the stores of each. It waits until terminating pods respond or are gone,
// because one that is only cut off could still write with an old key.
func (opts *reencryptOptions) keyReports(ctx context.Context) (sidecars.Set, [][]stateapi.StoreKeys, error) {
	deadline := time.Now().Add(terminationTimeout)
	for first := true; ; first = false {
		found, err := opts.sidecars(ctx)
		if err != nil {
			return nil, nil, err
		}
		reports, errs := sidecars.AskEach(ctx, found, func(c sidecarapi.Client) ([]stateapi.StoreKeys, error) { return c.KeyUsage(ctx, false) })
		switch err := errors.Join(errs...); {
		case err == nil:
			return found, reports, nil
		case !errors.Is(err, sidecars.ErrTerminating) || time.Now().After(deadline):
			return nil, nil, fmt.Errorf("each replica must report its encryption keys: %w", err)
		case first:
			opts.Status.Line(opts.IOStreams.ErrOut, cmdutil.Info, "Waiting for a terminating pod of the app")
		}
		if !backoff.Sleep(ctx, time.Second) {
			return nil, nil, ctx.Err()
		}
	}
}

// askReplicas returns the app's encrypted stores, or only the one with a name. It fails unless all replicas agree on them.
func (opts *reencryptOptions) askReplicas(ctx context.Context, name string) ([]stateapi.StoreKeys, error) {
	replicas, reports, err := opts.keyReports(ctx)
	if err != nil {
		return nil, err
	}
	var stores []stateapi.StoreKeys
	for _, store := range slices.Concat(reports...) {
		_, known := stateapi.FindStoreKeys(stores, store.Name)
		if known || name != "" && store.Name != name {
			continue
		}
		if err := checkAgreement(store.Name, replicas, reports); err != nil {
			return nil, err
		}
		stores = append(stores, store)
	}
	if len(stores) == 0 {
		return nil, fmt.Errorf(`the app %s has no open %s with a primaryEncryptionKey; set the key as a secretKeyRef, or run "dapr doctor"`,
			opts.appID, strings.TrimSpace("state store "+name))
	}
	return stores, nil
}

// checkAgreement fails unless all replicas write to a store in the same way. A replica that lags could not read the
// rewritten rows, or would write new ones with the old key. reports has the stores of each replica.
func checkAgreement(name string, replicas sidecars.Set, reports [][]stateapi.StoreKeys) error {
	bySettings := make(map[string][]string)
	for i, replica := range replicas {
		settings := "no key, or the store is not open"
		if store, ok := stateapi.FindStoreKeys(reports[i], name); ok {
			if store.Actors == "" {
				return fmt.Errorf("the sidecar of the replica %s is too old for this command: upgrade and restart it", replica.Name)
			}
			settings = fmt.Sprintf("primary key %s, encryptActorState %s", store.Keys[0].ID, store.Actors)
		}
		bySettings[settings] = append(bySettings[settings], replica.Name)
	}
	if len(bySettings) == 1 {
		return nil
	}
	var groups []string
	for _, settings := range slices.Sorted(maps.Keys(bySettings)) {
		groups = append(groups, fmt.Sprintf("%s (%s)", strings.Join(bySettings[settings], ", "), settings))
	}
	return fmt.Errorf("the replicas differ in the state store %s: %s. Wait until all have reloaded the component, or restart them",
		name, strings.Join(groups, "; "))
}

// checkUnchanged fails if a replica has started or reloaded with other settings during the pass.
func (opts *reencryptOptions) checkUnchanged(ctx context.Context, before stateapi.StoreKeys) error {
	after, err := opts.askReplicas(ctx, before.Name)
	if err == nil && (after[0].Keys[0].ID != before.Keys[0].ID || after[0].Actors != before.Actors) {
		return fmt.Errorf("the encryption settings of %s have changed meanwhile: run the command again", before.Name)
	}
	return err
}

// rewrite re-encrypts one store, and shows the progress.
func (opts *reencryptOptions) rewrite(ctx context.Context, client sidecarapi.Client, store stateapi.StoreKeys) (totals stateapi.ReencryptTotals, err error) {
	var read, rewritten atomic.Int64
	stop := cmdutil.ShowProgress(opts.Factory, func() string {
		return fmt.Sprintf("Re-encrypting %s: %s read, %d rewritten", store.Name, quantity.Count(int(read.Load()), "row"), rewritten.Load())
	})
	defer stop()

	request := opts.request
	request.Store = store.Name
	request.KeyID = store.Keys[0].ID
	request.Actors = store.Actors
	err = client.Reencrypt(ctx, request, func(current stateapi.ReencryptTotals) {
		totals = current
		read.Store(int64(current.Read))
		rewritten.Store(int64(current.Rewritten))
	})
	return totals, err
}

var adviceByReason = map[string]string{
	stateapi.LeftUnreadable: "The key is missing or the row is damaged: add the key to oldEncryptionKeys, or restore or delete the row",
	stateapi.LeftAmbiguous:  "Plain base64 could be a truncated encrypted value: if the app has saved such values, add --assume-clear",
	stateapi.LeftNoETag:     "A row without an etag cannot be rewritten safely: stop all writes, and add --force",
	stateapi.LeftFailed:     "The write has failed: remove the cause, and run the command again",
	stateapi.LeftBlocked:    "These rows of workflows must wait for the other rows that were left",
}

// show prints the result for one store. Problems go to standard error, also with --output.
func (opts *reencryptOptions) show(r reencrypted, store stateapi.StoreKeys) {
	note := func(format string, args ...any) {
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Warning, format, args...)
	}
	for _, reason := range slices.Sorted(maps.Keys(r.Left)) {
		left := r.Left[reason]
		rows := quantity.Count(left.Rows, "row")
		if left.Example != "" {
			rows += fmt.Sprintf(", such as %.200q", left.Example)
		}
		if left.Error != "" {
			rows += fmt.Sprintf(" (%q)", left.Error)
		}
		note("Left %s. %s", rows, cmp.Or(adviceByReason[reason], reason))
	}
	if r.OfOtherStores > 0 {
		note("Skipped %s that the app reads through another component with the same database", quantity.Count(r.OfOtherStores, "value"))
	}
	summary := fmt.Sprintf("Rewrote %d of %s in the state store %s", r.Rewritten, quantity.Count(r.Read, "row"), r.Store)
	switch {
	case r.Error != "" && r.Read == 0:
		opts.Status.Line(opts.IOStreams.ErrOut, cmdutil.Failure, r.Error)
	case r.Error != "":
		opts.Status.Line(opts.IOStreams.ErrOut, cmdutil.Failure, fmt.Sprintf("Re-encrypting %s has stopped after %s: %s", r.Store, quantity.Count(r.Read, "row"), r.Error))
	case !r.Complete:
		opts.Status.Line(opts.IOStreams.ErrOut, cmdutil.Failure, summary+". Keep all keys until no row is left")
	case cmdutil.IsData(opts.output):
	case slices.ContainsFunc(store.Keys, func(k stateapi.KeyUsage) bool { return k.ID != r.KeyID }):
		opts.Status.Success("%s. The app %s needs only the primary key (ID %s). Other apps, and older exports and backups, may still need the old keys",
			summary, opts.appID, r.KeyID)
	default:
		opts.Status.Success("%s", summary)
	}
}
