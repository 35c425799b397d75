package clusterbackup_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/backup/clusterbackup"
)

var releasedCommit = flag.String("record", "", "write testdata for this released commit first; its code must be checked out")

// A directory in testdata has a released commit's backup, and the annotations that its restore has left on the
// authority's Secret.
const (
	releasedFile        = "cluster.backup"
	releasedAnnotations = "annotations.json"
)

func TestReleasedBackupRestores(t *testing.T) {
	if *releasedCommit != "" {
		writeReleased(t, filepath.Join("testdata", *releasedCommit))
	}
	files, err := filepath.Glob(filepath.Join("testdata", "*", releasedFile))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, name := range files {
		dir := filepath.Dir(name)
		t.Run(filepath.Base(dir), func(t *testing.T) {
			file, s := restoreReleased(t, dir)
			require.Equal(t, []string{"ConfigMap ca", "Secret pull", "certificate authority", "chart's values"}, file.Parts())
			require.Equal(t, "old", file.SchedulerData)
			require.Equal(t, []string{"tidy closed=true overwrite=false"}, s.imported())
			require.Equal(t, "debug", s.release.Values.Text("dapr_sentry", "logLevel"))
			release := render(t, s.release.Values)

			text, err := os.ReadFile(filepath.Join(dir, releasedAnnotations))
			require.NoError(t, err)
			secret := s.authority(t)
			secret.Annotations = nil
			require.NoError(t, json.Unmarshal(text, &secret.Annotations))
			_, err = s.api.CoreV1().Secrets(namespace).Update(t.Context(), secret, metav1.UpdateOptions{})
			require.NoError(t, err)
			require.Empty(t, s.outdated(t, release), "each restored part has the digest that the release has recorded")
		})
	}
}

func restoreReleased(t *testing.T, dir string) (*clusterbackup.File, *site) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, releasedFile))
	require.NoError(t, err)
	file, err := clusterbackup.Read(bytes.NewReader(data))
	require.NoError(t, err)
	s := newSite(t)
	require.NoError(t, s.restore(file).Run(t.Context()))
	return file, s
}

func (s *site) authority(t *testing.T) *corev1.Secret {
	t.Helper()
	secret, err := s.api.CoreV1().Secrets(namespace).Get(t.Context(), trustBundle, metav1.GetOptions{})
	require.NoError(t, err)
	return secret
}

func writeReleased(t *testing.T, dir string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(dir, 0o755))
	data, _ := saveSite(t, "dapr_sentry.logLevel=debug")
	require.NoError(t, os.WriteFile(filepath.Join(dir, releasedFile), data.Bytes(), 0o644))
	_, s := restoreReleased(t, dir)
	text, err := json.MarshalIndent(s.authority(t).Annotations, "", " ")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, releasedAnnotations), append(text, '\n'), 0o644))
}
