//go:build unix

package appimage_test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/appimage"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
)

// mock stands for each program. Like containerd's image store, it knows an image only by a name.
const mock = `#!/bin/sh
echo "${0##*/} $*" >>"$DIR/calls"
case "$1 $2" in
"build "*) [ -z "$FAIL" ] || { printf '\033[91mno such package\n\033[0m' >&2; exit 1; } ;;
"tag sha256:"*) echo "No such image" >&2; exit 1 ;;
"image inspect") printf '[{"Id": "sha256:%064d", "Config": {"User": "%s"}}]' 0 "$IMAGE_USER" ;;
"cp "*) tar -C "$DIR" -cf - "${2##*/}" ;;
esac
`

var randomPart = regexp.MustCompile(`dapr-build-\w+|/\S+/image.tar`)

// mocked returns a builder with mocks of the programs, and a function that returns their calls.
func mocked(t *testing.T, engine string, env ...string) (*appimage.Builder, func() string) {
	t.Helper()
	dir := t.TempDir()
	for _, program := range []string{"docker", "podman", "kind", "k3d", "minikube"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, program), []byte(mock), 0o700))
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "passwd"), []byte(passwd), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "group"), []byte("staff:x:50:\n"), 0o600))
	return &appimage.Builder{Engine: engine, Env: append(env, "DIR="+dir, "PATH="+dir+":/usr/bin:/bin")}, func() string {
		calls, _ := os.ReadFile(filepath.Join(dir, "calls"))
		return randomPart.ReplaceAllString(string(calls), "TEMP")
	}
}

func TestBuild(t *testing.T) {
	b, calls := mocked(t, "docker", "IMAGE_USER=1000")
	b.Registry = "registry.example.com/team"
	b.Architecture = "arm64"
	built, err := b.Build(t.Context(), "shop", mapping.Build{Dockerfile: "/p/api/dockerfile", Context: "/p", Target: "final", Args: map[string]string{"B": "", "A": "1"}})
	require.NoError(t, err)
	assert.Equal(t, "registry.example.com/team/shop:000000000000", built.Tag.String())
	assert.Equal(t, `docker build --tag dapr.localhost/shop:TEMP --file /p/api/dockerfile --target final --build-arg A=1 --build-arg B= --platform linux/arm64 /p
docker image inspect dapr.localhost/shop:TEMP
docker tag dapr.localhost/shop:TEMP registry.example.com/team/shop:000000000000
docker rmi --no-prune dapr.localhost/shop:TEMP
`, calls())
}

func TestFailedBuildHasNoEscapeCodes(t *testing.T) {
	b, _ := mocked(t, "docker", "FAIL=1")
	_, err := b.Build(t.Context(), "shop", mapping.Build{})
	assert.EqualError(t, err, "\"docker build\" has failed (exit status 1):\n  no such package")
}

func TestUserOfABuild(t *testing.T) {
	for written, want := range map[string]mapping.User{
		"": {IsRoot: true}, "root": {IsRoot: true}, "0:5": {IsRoot: true}, "toor": {IsRoot: true}, "1000:0": {},
		"node":       {ID: new(int64(1000)), Group: new(int64(1001))},
		"node:0":     {ID: new(int64(1000)), Group: new(int64(0))},
		"node:staff": {ID: new(int64(1000)), Group: new(int64(50))},
	} {
		b, _ := mocked(t, "docker", "IMAGE_USER="+written)
		built, err := b.Build(t.Context(), "shop", mapping.Build{})
		require.NoError(t, err, written)
		assert.Equal(t, want, built.User, written)
	}
	b, calls := mocked(t, "docker", "IMAGE_USER=nod")
	_, err := b.Build(t.Context(), "shop", mapping.Build{})
	assert.ErrorContains(t, err, `the name "nod", which its /etc/passwd lacks`)
	assert.Contains(t, calls(), "docker rm --volumes TEMP\n")
}

func TestLocalClusters(t *testing.T) {
	var node corev1.Node
	node.Labels = map[string]string{"minikube.k8s.io/name": "trial"}
	tag, err := name.NewTag("dapr.localhost/shop:1")
	require.NoError(t, err)
	const save = " save --output TEMP dapr.localhost/shop:1\n"
	for _, tt := range []struct{ context, engine, want string }{
		{"kind-dev", "docker", "docker" + save + "kind load image-archive --name dev TEMP\n"},
		{"k3d-dev", "podman", "podman" + save + "k3d image import --cluster dev TEMP\n"},
		{"minikube", "docker", "docker" + save + "minikube image load --profile minikube TEMP\n"},
		{"trial", "docker", "docker" + save + "minikube image load --profile trial TEMP\n"},
		{"docker-desktop", "docker", ""},
		{"docker-desktop", "podman", "podman" + save + "docker load --input TEMP\n"},
	} {
		b, calls := mocked(t, tt.engine)
		b.Local = appimage.LocalOf(tt.context, []corev1.Node{node})
		require.NoError(t, b.CheckLocal())
		require.NoError(t, b.Load(t.Context(), tag))
		assert.Equal(t, tt.want, calls(), tt.context)
	}
	assert.Nil(t, appimage.LocalOf("production", []corev1.Node{node}))
	assert.Nil(t, appimage.LocalOf("", []corev1.Node{{}}))

	b := appimage.Builder{Env: []string{"PATH=" + t.TempDir()}, Local: appimage.LocalOf("kind-dev", nil)}
	assert.ErrorContains(t, b.CheckLocal(), "install it, or give a registry")
}
