package installer

import (
	"context"
	"fmt"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientset "k8s.io/client-go/kubernetes"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// This file finds out which kind of store a cluster's scheduler is set up for, and which one has its jobs.

// JobStoreConnectionFlag is the scheduler's flag for the file with the connection string.
const JobStoreConnectionFlag = "--postgresql-connection-string-file"

// SchedulerFlag returns the value of a flag of the scheduler, as the chart writes it, or "".
func SchedulerFlag(set *appsv1.StatefulSet, name string) string {
	if len(set.Spec.Template.Spec.Containers) == 0 {
		return ""
	}
	for _, arg := range set.Spec.Template.Spec.Containers[0].Args {
		if value, found := strings.CutPrefix(arg, name+"="); found {
			return value
		}
	}
	return ""
}

// ConfiguredJobStore returns the store from which the scheduler serves. moving reports whether it first moves the jobs there.
func ConfiguredJobStore(set *appsv1.StatefulSet) (kind schedulerapi.StoreKind, moving bool) {
	if target := SchedulerFlag(set, "--move-jobs-to"); target != "" {
		return schedulerapi.StoreKind(target), true
	}
	if SchedulerFlag(set, JobStoreConnectionFlag) != "" {
		return schedulerapi.StorePostgreSQL, false
	}
	return schedulerapi.StoreEtcd, false
}

// A JobStoreRecord is what the scheduler has written about its data. It is empty until a scheduler has led.
type JobStoreRecord struct {
	// Store has the jobs.
	Store schedulerapi.StoreKind
	// Created identifies the data, and stays the same in a move.
	Created string
}

// ReadJobStore returns the JobStoreRecord of the scheduler in a namespace.
func ReadJobStore(ctx context.Context, cluster clientset.Interface, namespace string) (JobStoreRecord, error) {
	known, err := cluster.CoreV1().ConfigMaps(namespace).Get(ctx, schedulerapi.RecoveryConfigMap, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return JobStoreRecord{}, nil
	}
	if err != nil {
		return JobStoreRecord{}, fmt.Errorf("read the ConfigMap %s: %w", schedulerapi.RecoveryConfigMap, err)
	}
	created := known.Data[schedulerapi.CreatedKey]
	return JobStoreRecord{Store: schedulerapi.RecordedStore(known.Data[schedulerapi.StoreKindKey], created), Created: created}, nil
}
