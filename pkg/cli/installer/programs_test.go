package installer

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
)

const (
	oldCommit, newCommit = "1111111", "2222222"
	oldBuild, newBuild   = "edge-aaaaaaaaaaaa", "edge-bbbbbbbbbbbb"
	sourceImage          = "ghcr.io/hyperdapr/dapr:"
)

// fromSource makes the fixture a build from source, in a cluster whose pod has the image tag and runs the commit.
func (f fixture) fromSource(t *testing.T, build, commit, podTag, podCommit string) {
	t.Helper()
	pod := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "p"}}
	pod.Spec = corev1.PodSpec{NodeName: "n", Containers: []corev1.Container{{Name: "c", Image: sourceImage + podTag}}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "c", ImageID: "pulled"}} // or an installation waits for the pull
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch {
		case strings.HasSuffix(r.URL.Path, "/pods"):
			_ = json.NewEncoder(w).Encode(corev1.PodList{Items: []corev1.Pod{pod}})
		case strings.HasSuffix(r.URL.Path, "/pods/p/log") && podCommit != "":
			fmt.Fprintf(w, `{"msg":"Starting Dapr sentry -- version edge -- commit %s"}`, podCommit)
		case r.URL.Query().Has("dryRun"):
			fmt.Fprint(w, "{}")
		default:
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	t.Cleanup(api.Close)
	cluster, err := clientset.NewForConfig(&rest.Config{Host: api.URL, QPS: -1})
	require.NoError(t, err)
	f.Version, f.images = "edge", imageSource{cluster: cluster, build: build, commit: commit}
}

func TestUpgradeBetweenBuildsFromSource(t *testing.T) {
	const stale = "the pod p runs the programs of commit 1111111, but this dapr is from 2222222: the node n has another build as "
	f := newFixture(t)
	f.fromSource(t, oldBuild, oldCommit, oldBuild, oldCommit)
	f.mustInstall(t)
	require.True(t, f.plan(t, set()).Empty())

	f.fromSource(t, newBuild, newCommit, newBuild, oldCommit)
	p := f.plan(t, set())
	require.Len(t, p.Images, 7, "five services, the backup and the sidecars")
	require.Contains(t, p.Images, ImageChange{sidecars, sourceImage + oldBuild, sourceImage + newBuild})
	require.ErrorContains(t, f.Upgrade(t.Context(), p, f.cluster), stale+sourceImage+newBuild)
	require.Equal(t, []string{"Upgrade", "Rollback to 1"}, f.helm.Calls)

	f.fromSource(t, newBuild, newCommit, "edge", newCommit)
	require.NoError(t, f.Upgrade(t.Context(), f.plan(t, set("global.tag=edge")), f.cluster))
	f.fromSource(t, newBuild, newCommit, "edge", oldCommit)
	_, err := f.PlanUpgrade(t.Context(), set("global.tag=edge"))
	require.ErrorContains(t, err, stale+sourceImage+"edge", `instead of "Nothing to do"`)

	f.fromSource(t, newBuild, newCommit, "mine", oldCommit)
	require.NoError(t, f.checkPrograms(t.Context(), installation.DefaultNamespace), "the user has chosen another image")
	f.fromSource(t, newBuild, newCommit, newBuild, "")
	require.NoError(t, f.checkPrograms(t.Context(), installation.DefaultNamespace), "the user may not read logs")
}
