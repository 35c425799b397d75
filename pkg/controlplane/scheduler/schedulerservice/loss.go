package schedulerservice

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

type configMap struct {
	Data map[string]string `json:"data"`
}

// promote serves schedulerapi.Promote.
func (r *replica) promote(ctx context.Context) error {
	if r.etcd == nil {
		return status.Error(codes.FailedPrecondition, "it keeps the jobs in PostgreSQL")
	}
	if !r.options.embed {
		return status.Error(codes.FailedPrecondition, "it keeps the jobs in your own etcd")
	}
	response := make(chan error, 1)
	select {
	case r.promotions <- response:
	case <-ctx.Done():
		return status.Error(codes.FailedPrecondition, "it is starting")
	}
	if err := <-response; err != nil {
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	return nil
}

// reportLoss tells the log and schedulerapi.RecoveryConfigMap if the data is not what this installation had before. It repeats
// that until it succeeds, or can never succeed.
func (r *replica) reportLoss(ctx context.Context) {
	pauses := backoff.Doubling{First: time.Second, Longest: time.Minute}
	isImporting := r.gate.closed.Load()
	for {
		err := r.compareData(ctx)
		if err == nil {
			err = r.reportLostWrites(ctx)
		}
		if err == nil && isImporting {
			err = r.forgetLastUse(ctx)
		}
		if err == nil || ctx.Err() != nil {
			return
		}
		r.Log.Warn("A loss of the jobs would go unnoticed, because the ConfigMap "+schedulerapi.RecoveryConfigMap+" cannot be used", "error", err)
		if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) || pauses.Wait(ctx) != nil {
			return
		}
	}
}

func (r *replica) compareData(ctx context.Context) error {
	created, err := r.store.Note(ctx, schedulerapi.CreatedNote)
	if err != nil {
		return err
	}
	created = cmp.Or(created, "unknown")
	configMaps := kubeapi.Of[configMap](r.cluster, "", "v1", "configmaps")
	known, err := configMaps.Get(ctx, r.options.namespace, schedulerapi.RecoveryConfigMap)
	kind := string(r.options.kind())
	if err != nil || known.Data[schedulerapi.CreatedKey] == created && known.Data[schedulerapi.StoreKindKey] == kind {
		return err
	}
	change := map[string]string{schedulerapi.CreatedKey: created, schedulerapi.StoreKindKey: kind}
	if r.gate.closed.Load() {
		for key, note := range map[string]string{schedulerapi.LastUsedKey: schedulerapi.LastUsedNote, schedulerapi.ResumedKey: schedulerapi.ResumedNote} {
			if change[key], err = r.store.Note(ctx, note); err != nil {
				return err
			}
		}
	}
	if known.Data[schedulerapi.CreatedKey] == "" {
		if err := r.engine.MarkFresh(ctx, created); err != nil {
			return err
		}
	} else if known.Data[schedulerapi.CreatedKey] != created {
		change[schedulerapi.LostKey] = time.Now().UTC().Format(time.RFC3339)
		r.Log.Error(fmt.Sprintf("The scheduler's data is new although the installation is not, so jobs and reminders from before %s may be missing. "+
			"Sidecars recover their workflows. Restore the rest with \"dapr scheduler import -k --keep-existing\"", change[schedulerapi.LostKey]))
	}
	return r.record(ctx, change)
}

// record sets keys of schedulerapi.RecoveryConfigMap.
func (r *replica) record(ctx context.Context, change map[string]string) error {
	patch, err := json.Marshal(configMap{Data: change})
	if err != nil {
		return err
	}
	_, err = kubeapi.Of[configMap](r.cluster, "", "v1", "configmaps").Patch(ctx, r.options.namespace, schedulerapi.RecoveryConfigMap, types.MergePatchType, patch)
	return err
}
