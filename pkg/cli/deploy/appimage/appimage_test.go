package appimage_test

import (
	"archive/tar"
	"bytes"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/appimage"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
)

const passwd = "root:x:0:0::/:/bin/sh\ntoor:x:0:0::/:/bin/sh\nnode:x:1000:1001::/:/bin/sh\n"

func TestArchitecture(t *testing.T) {
	node := func(architecture, taint string) (n corev1.Node) {
		n.Labels = map[string]string{corev1.LabelOSStable: "linux", corev1.LabelArchStable: architecture, "pool": architecture}
		if taint != "" {
			n.Spec.Taints = []corev1.Taint{{Key: taint, Effect: corev1.TaintEffectNoSchedule}}
		}
		return n
	}
	amd := node("amd64", "")
	arm := node("arm64", "")
	system := node("arm64", "CriticalAddonsOnly")
	tolerant := corev1.PodSpec{Tolerations: []corev1.Toleration{{Key: "CriticalAddonsOnly", Operator: corev1.TolerationOpExists}}}
	for name, tt := range map[string]struct {
		nodes      []corev1.Node
		pod        corev1.PodSpec
		last, want string
	}{
		"most nodes":               {nodes: []corev1.Node{amd, arm, arm}, want: "arm64"},
		"tainted nodes":            {nodes: []corev1.Node{amd, system, system}, want: "amd64"},
		"a toleration":             {nodes: []corev1.Node{amd, system, system}, pod: tolerant, want: "arm64"},
		"a selector":               {nodes: []corev1.Node{amd, arm, arm}, pod: corev1.PodSpec{NodeSelector: map[string]string{"pool": "amd64"}}, want: "amd64"},
		"a node that is not ready": {nodes: []corev1.Node{node("arm64", corev1.TaintNodeNotReady)}, want: "arm64"},
		"the last revision":        {nodes: []corev1.Node{amd, arm, arm}, last: "amd64", want: "amd64"},
		"its nodes are replaced":   {nodes: []corev1.Node{arm}, last: "amd64", want: "arm64"},
		"scaled to zero":           {nodes: []corev1.Node{system}, last: "amd64", want: "amd64"},
		"nothing is known":         {nodes: []corev1.Node{system}},
	} {
		assert.Equal(t, tt.want, appimage.ChooseArchitecture(tt.nodes, tt.pod, tt.last), name)
	}
}

func TestInspect(t *testing.T) {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	server := httptest.NewServer(registry.New(registry.Logger(slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo))))
	defer server.Close()
	repository, err := name.NewRepository(strings.TrimPrefix(server.URL, "http://") + "/shop")
	require.NoError(t, err)

	var archive bytes.Buffer
	files := tar.NewWriter(&archive)
	require.NoError(t, files.AddFS(fstest.MapFS{"etc/passwd": {Data: []byte(passwd)}}))
	require.NoError(t, files.Close())
	one, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: "arm64", Config: v1.Config{User: "node"}})
	require.NoError(t, err)
	one, err = mutate.AppendLayers(one, static.NewLayer(archive.Bytes(), types.DockerUncompressedLayer))
	require.NoError(t, err)
	require.NoError(t, remote.Write(repository.Tag("one"), one))
	entry := func(system, architecture string) mutate.IndexAddendum {
		return mutate.IndexAddendum{Add: one, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: system, Architecture: architecture}}}
	}
	require.NoError(t, remote.WriteIndex(repository.Tag("both"), mutate.AppendManifests(empty.Index, entry("linux", "arm64"), entry("linux", "amd64"), entry("unknown", "unknown"))))

	var b appimage.Builder
	node := mapping.User{ID: new(int64(1000)), Group: new(int64(1001))}
	for tag, architectures := range map[string][]string{"one": {"arm64"}, "both": {"arm64", "amd64"}} {
		found, err := b.Inspect(t.Context(), repository.Tag(tag).String())
		require.NoError(t, err, tag)
		assert.Equal(t, appimage.Finished{Architectures: architectures, User: node}, found, tag)
	}
}
