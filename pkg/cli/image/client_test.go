package image

import (
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func writeBelow(t *testing.T, dir, path string, content []byte) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, path)), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, path), content, 0o600))
}

func TestLoginsOfBothEngines(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("DOCKER_CONFIG", dir)
	for file, users := range map[string]map[string]string{
		"config.json":                 {"both.example": "docker"},
		"run/containers/auth.json":    {"both.example": "podman", "docker.io": "hub", "a.example": "all", "a.example/team": "team"},
		"config/containers/auth.json": {"a.example": "older", "kept.example": "kept"},
	} {
		auths := map[string]any{}
		for key, user := range users {
			auths[key] = map[string]string{"auth": base64.StdEncoding.EncodeToString([]byte(user + ":password"))}
		}
		text, err := json.Marshal(map[string]any{"auths": auths})
		require.NoError(t, err)
		writeBelow(t, dir, file, text)
	}
	env := []string{"XDG_RUNTIME_DIR=" + filepath.Join(dir, "run"), "XDG_CONFIG_HOME=" + filepath.Join(dir, "config")}
	for _, tt := range []struct{ engine, repository, want string }{
		{"docker", "both.example/shop", "docker"},
		{"podman", "both.example/shop", "podman"},
		{"", "docker.io/ann/shop", "hub"},
		{"", "a.example/team/shop", "team"},
		{"", "a.example/teams/shop", "all"},
		{"", "kept.example/shop", "kept"},
		{"", "other.example/shop", ""},
	} {
		repository, err := name.NewRepository(tt.repository)
		require.NoError(t, err)
		user := ""
		if login := (Client{Env: env, Engine: tt.engine}).Login(t.Context(), repository); login != nil {
			user = login.Username
		}
		assert.Equal(t, tt.want, user, "%s with %q", tt.repository, tt.engine)
	}
}

func TestRegistryWithAPrivateAuthority(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the directory's name has a colon")
	}
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("DOCKER_CONFIG", home)
	quiet := slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)
	server := httptest.NewUnstartedServer(registry.New(registry.Logger(quiet)))
	server.Config.ErrorLog = quiet
	server.StartTLS()
	defer server.Close()
	host := server.Listener.Addr().String()
	ref, err := Reference(host, false)
	require.NoError(t, err)

	client := Client{Env: []string{"HOME=" + home}}
	require.ErrorContains(t, client.CheckPush(ref), "put its authority into /etc/docker/certs.d/"+host+"/ca.crt")
	writeBelow(t, home, ".docker/certs.d/"+host+"/ca.crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	require.NoError(t, client.CheckPush(ref))
}
