package migration

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
)

const (
	recordVersion = 1
	recordKey     = "migration.json"
)

// record is what a run needs to continue another. It has no secrets; those are in the directory.
type record struct {
	Version int       `json:"version"`
	Started time.Time `json:"started"`
	// Run differs in each run, so that an earlier one that still lives fails at its next step.
	Run string `json:"run"`
	// Done is the name of the last step that is done.
	Done    string `json:"done,omitempty"`
	Undoing bool   `json:"undoing,omitempty"`
	// Revision is Dapr's last revision of the Helm release.
	Revision int `json:"revision"`
	// Scope is the only namespace that the control plane serves, or "".
	Scope  string `json:"scope,omitempty"`
	Folder string `json:"folder"`
	// Jobs is the SHA-256 of the saved jobs, or "" if there was no scheduler.
	Jobs string `json:"jobs,omitempty"`
	Apps []App  `json:"apps"`

	resourceVersion string
}

func (m *Migration) readRecord(ctx context.Context) error {
	stored, err := m.cluster.Clientset.CoreV1().ConfigMaps(m.Namespace).Get(ctx, installation.MigrationRecord, metav1.GetOptions{})
	if err == nil {
		err = m.record.decode(stored.Data[recordKey])
	}
	if err != nil {
		return fmt.Errorf("read the ConfigMap %s: %w", installation.MigrationRecord, err)
	}
	m.record.resourceVersion = stored.ResourceVersion
	if m.Folder != "" {
		m.record.Folder = m.Folder
	}
	return nil
}

func (r *record) decode(text string) error {
	if err := json.Unmarshal([]byte(text), r); err != nil {
		return err
	}
	next := after(r.Done)
	unknownStep := r.Done != "" && (next == 0 || next == len(steps()))
	if r.Version != recordVersion || unknownStep {
		return errors.New("another version of dapr has begun this migration; continue with that one")
	}
	return nil
}

// takeOver makes this run the one that may change the record.
func (m *Migration) takeOver(ctx context.Context) error {
	m.record.Run = rand.Text()
	return m.writeRecord(ctx)
}

func (m *Migration) writeRecord(ctx context.Context) error {
	text, err := json.Marshal(m.record)
	if err != nil {
		return err
	}
	object := &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Name: installation.MigrationRecord, Labels: installation.MigrationRecordLabels(), ResourceVersion: m.record.resourceVersion},
		Data:       map[string]string{recordKey: string(text)},
	}
	configMaps := m.cluster.Clientset.CoreV1().ConfigMaps(m.Namespace)
	err = m.limited(ctx, func(ctx context.Context) error {
		if m.record.resourceVersion == "" {
			object, err = configMaps.Create(ctx, object, metav1.CreateOptions{})
		} else {
			object, err = configMaps.Update(ctx, object, metav1.UpdateOptions{})
		}
		return err
	})
	switch {
	case apierrors.IsConflict(err), apierrors.IsAlreadyExists(err), apierrors.IsNotFound(err):
		return errors.New(`another "dapr migrate" has taken over`)
	case err != nil:
		return fmt.Errorf("write the ConfigMap %s: %w", installation.MigrationRecord, err)
	}
	m.record.resourceVersion = object.ResourceVersion
	return nil
}

// finish removes the guard, and then the record.
func (m *Migration) finish(ctx context.Context) error {
	if err := m.removeGuard(ctx); err != nil {
		return err
	}
	return gone(m.cluster.Clientset.CoreV1().ConfigMaps(m.Namespace).Delete(ctx, installation.MigrationRecord, metav1.DeleteOptions{}))
}

// gone drops the error about an object that does not exist.
func gone(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
