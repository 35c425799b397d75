package migration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// The files of the backup. All are in formats of Helm, Kubernetes or Dapr.
const (
	daprsValuesFile = "dapr-values.yaml"
	valuesFile      = "values.yaml"
	resourcesFile   = "resources.yaml"
	trustFile       = "trust-bundle.yaml"
	jobsFile        = "jobs.dapr"
)

// trustBundle names the Secret with the certificate authority.
const trustBundle = "dapr-trust-bundle"

func (m *Migration) path(file string) string { return filepath.Join(m.record.Folder, file) }

func (m *Migration) write(file string, content []byte) error {
	if err := atomicfile.WriteFile(m.path(file), content, 0o600); err != nil {
		return fmt.Errorf("save %s: %w", m.path(file), err)
	}
	return nil
}

func lostFile(err error) error {
	return fmt.Errorf("%w; if the migration's directory is elsewhere, name it with --backup-dir", err)
}

func (m *Migration) readYAML(file string, into any) error {
	text, err := os.ReadFile(m.path(file))
	if err == nil {
		err = yaml.Unmarshal(text, into)
	}
	if err != nil {
		return lostFile(err)
	}
	return nil
}

func (m *Migration) readValues(file string) (helm.Values, error) {
	values := helm.Values{}
	err := m.readYAML(file, &values)
	return values.Clone(), err
}

func (m *Migration) writeValues(file string, values helm.Values) error {
	text, err := yaml.Marshal(values.Clone())
	if err != nil {
		return err
	}
	return m.write(file, text)
}

// save makes the directory, and writes all but the jobs, which still change.
func (m *Migration) save(ctx context.Context, p *Plan) error {
	// A directory that exists may be open to others, or hold the backup of an earlier attempt.
	if err := os.Mkdir(m.record.Folder, 0o700); err != nil {
		return fmt.Errorf("make the directory for the backup: %w; name a new one with --backup-dir", err)
	}
	secret, err := m.cluster.Clientset.CoreV1().Secrets(m.Namespace).Get(ctx, trustBundle, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("read the Secret %s: %w", trustBundle, err)
	}
	trust, err := yaml.Marshal(corev1.Secret{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"}, ObjectMeta: metav1.ObjectMeta{Namespace: m.Namespace, Name: trustBundle}, Data: secret.Data,
	})
	if err != nil {
		return err
	}
	resources, err := installer.Backup(p.resources)
	if err != nil {
		return err
	}
	return errors.Join(m.write(trustFile, trust), m.write(resourcesFile, resources), m.writeValues(daprsValuesFile, p.daprsValues), m.writeValues(valuesFile, p.values))
}

// keepTrustOutOfChart tells the chart that the certificate authority was in no manifest, if Dapr's sentry has made it.
// The chart would otherwise copy its key into the release, and a rollback would delete it.
func (m *Migration) keepTrustOutOfChart(ctx context.Context) error {
	daprs, err := m.readValues(daprsValuesFile)
	if err != nil || daprs.Text("dapr_sentry", "tls", "root", "certPEM") != "" {
		return err
	}
	patch := []byte(`{"metadata":{"annotations":{"dapr.io/ca-source":"sentry"}}}`)
	if _, err := m.cluster.Clientset.CoreV1().Secrets(m.Namespace).Patch(ctx, trustBundle, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
		return fmt.Errorf("annotate the Secret %s: %w", trustBundle, err)
	}
	return nil
}

// restoreTrust puts the saved certificate authority back if Helm has removed it, which it does with data that was in one
// manifest and is not in the next. Sentry publishes the ConfigMap from it.
func (m *Migration) restoreTrust(ctx context.Context) error {
	var saved corev1.Secret
	if err := m.readYAML(trustFile, &saved); err != nil {
		return err
	}
	secrets := m.cluster.Clientset.CoreV1().Secrets(m.Namespace)
	return until(ctx, func(ctx context.Context) error {
		secret, err := secrets.Get(ctx, trustBundle, metav1.GetOptions{})
		if err != nil {
			return err
		}
		for key, value := range saved.Data {
			if !bytes.Equal(secret.Data[key], value) {
				secret.Data = saved.Data
				_, err = secrets.Update(ctx, secret, metav1.UpdateOptions{})
				return err
			}
		}
		return nil
	})
}
