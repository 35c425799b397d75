package kubernetes

import (
	"context"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// Scheduler is the name of the scheduler's StatefulSet and of its headless Service.
	Scheduler = "dapr-scheduler-server"
	// SchedulerBackup is the name of the Deployment that backs the jobs up, and of its volume claim.
	SchedulerBackup = "dapr-scheduler-backup"
	// jobClaims starts the names of the scheduler's volume claims. Those that Dapr's scheduler
	// has left have the same labels, but other names.
	jobClaims = "jobs-" + Scheduler + "-"
)

// SchedulerMembers returns the number of members that the pods of the scheduler's StatefulSet
// expect. It differs from the number of replicas if somebody has scaled the set.
func SchedulerMembers(set *appsv1.StatefulSet) int {
	containers := set.Spec.Template.Spec.Containers
	if len(containers) == 0 {
		return 1
	}
	return strings.Count(argument(containers[0].Args, "--etcd-initial-cluster"), ",") + 1
}

// SchedulerInMemory reports whether the scheduler of a StatefulSet loses its jobs when its
// pod ends.
func SchedulerInMemory(set *appsv1.StatefulSet) bool {
	return slices.ContainsFunc(set.Spec.Template.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == "jobs" })
}

func (c *Client) keepsJobsInMemory(ctx context.Context, namespace string) bool {
	set, err := c.Clientset.AppsV1().StatefulSets(namespace).Get(ctx, Scheduler, metav1.GetOptions{})
	return err == nil && SchedulerInMemory(set)
}

// Claim is a PersistentVolumeClaim.
type Claim struct {
	Name string
	// Bound is false while the claim has no volume, and so no data.
	Bound bool
}

// JobClaims returns the volume claims in which the scheduler keeps jobs and reminders,
// sorted by name. They outlive the scheduler.
func (c *Client) JobClaims(ctx context.Context, namespace string) ([]Claim, error) {
	list, err := c.Clientset.CoreV1().PersistentVolumeClaims(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list persistent volume claims: %w", err)
	}
	var claims []Claim
	for i := range list.Items {
		if claim := &list.Items[i]; strings.HasPrefix(claim.Name, jobClaims) && claim.DeletionTimestamp == nil {
			claims = append(claims, Claim{Name: claim.Name, Bound: claim.Spec.VolumeName != ""})
		}
	}
	slices.SortFunc(claims, func(a, b Claim) int { return strings.Compare(a.Name, b.Name) })
	return claims, nil
}

// BackupClaim returns the volume claim that the chart has created for the scheduler's backups, or nil. It outlives the
// backup. A claim of that name that the user has created does not count.
func (c *Client) BackupClaim(ctx context.Context, namespace string) (*Claim, error) {
	claim, err := c.Clientset.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, SchedulerBackup, metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("read the volume claim %s: %w", SchedulerBackup, err)
	}
	exists := err == nil && claim.DeletionTimestamp == nil
	if !exists || claim.Labels["app.kubernetes.io/name"] != SchedulerBackup {
		return nil, nil //nolint:nilnil // a cluster without the claim is not an error
	}
	return &Claim{Name: claim.Name, Bound: claim.Spec.VolumeName != ""}, nil
}

// DeleteClaim deletes a volume claim. It does not wait for pods that use it. A missing claim
// is not an error.
func (c *Client) DeleteClaim(ctx context.Context, namespace, name string) error {
	err := c.Clientset.CoreV1().PersistentVolumeClaims(namespace).Delete(ctx, name, metav1.DeleteOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete the volume claim %s: %w", name, err)
	}
	return nil
}

// WhyNoVolumes returns why count new claims of a StorageClass would get no volumes, or "" if
// nothing says so. An empty class means the default one.
func (c *Client) WhyNoVolumes(ctx context.Context, class string, count int) (string, error) {
	classes, err := c.Clientset.StorageV1().StorageClasses().List(ctx, metav1.ListOptions{})
	if err != nil {
		return "", fmt.Errorf("list storage classes: %w", err)
	}
	why := "the cluster has no default StorageClass"
	if class != "" {
		why = fmt.Sprintf("the cluster has no StorageClass %q", class)
	}
	var names []string
	for i := range classes.Items {
		found := &classes.Items[i]
		names = append(names, found.Name)
		if found.Name != class && (class != "" || !isDefault(found.Annotations)) {
			continue
		}
		if found.Provisioner != "kubernetes.io/no-provisioner" {
			return "", nil
		}
		class, names = found.Name, nil
		why = fmt.Sprintf("the StorageClass %q creates no volumes, and too few of its volumes are available", class)
		break
	}
	if len(names) > 0 {
		why += " (it has " + strings.Join(names, ", ") + ")"
	}
	// An administrator may have created volumes by hand.
	volumes, err := c.Clientset.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return why, nil //nolint:nilerr // few users may list them, and few clusters have any
	}
	for i := range volumes.Items {
		if v := &volumes.Items[i]; v.Status.Phase == corev1.VolumeAvailable && v.Spec.StorageClassName == class {
			count--
		}
	}
	if count <= 0 {
		return "", nil
	}
	return why, nil
}

// isDefault reports whether the annotations mark a StorageClass as the default.
func isDefault(annotations map[string]string) bool {
	return annotations["storageclass.kubernetes.io/is-default-class"] == "true" ||
		annotations["storageclass.beta.kubernetes.io/is-default-class"] == "true"
}
