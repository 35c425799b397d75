package release

import (
	"crypto/sha1"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const token = "a-token"

// github is a mock of the parts of GitHub's API that a release uses. Its owner is "ann".
type github struct {
	url string

	mu      sync.Mutex
	files   map[string]string // by REPOSITORY@BRANCH:PATH
	commits int
	branch  string
	pulls   []string
}

func newGitHub(t *testing.T) *github {
	t.Helper()
	g := &github{files: make(map[string]string)}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /repos/ann/dapr/releases/tags/v1.0.0", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /repos/ann/dapr/releases/tags/v4.0.3", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	mux.HandleFunc("/repos/ann/{repository}/contents/{path...}", g.contents)
	mux.HandleFunc("POST /repos/ann/winget-pkgs/merge-upstream", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /repos/ann/winget-pkgs/git/ref/heads/master", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"object": {"sha": "tip"}}`)
	})
	mux.HandleFunc("POST /repos/ann/winget-pkgs/git/refs", func(w http.ResponseWriter, r *http.Request) {
		var in struct{ Ref, SHA string }
		if json.NewDecoder(r.Body).Decode(&in) != nil || in.SHA != "tip" || g.branch != "" {
			w.WriteHeader(http.StatusUnprocessableEntity)
			return
		}
		g.branch = strings.TrimPrefix(in.Ref, "refs/heads/")
	})
	mux.HandleFunc("GET /repos/microsoft/winget-pkgs/pulls", func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(append([]string{}, g.pulls...))
	})
	mux.HandleFunc("POST /repos/microsoft/winget-pkgs/pulls", func(_ http.ResponseWriter, r *http.Request) {
		var in struct{ Title, Head, Base string }
		assert.NoError(t, json.NewDecoder(r.Body).Decode(&in))
		g.pulls = append(g.pulls, fmt.Sprint(in))
	})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		g.mu.Lock()
		defer g.mu.Unlock()
		if r.Header.Get("Authorization") != "Bearer "+token {
			http.Error(w, `{"message": "Bad credentials"}`, http.StatusUnauthorized)
			return
		}
		mux.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	g.url = server.URL
	return g
}

// contents reads and writes a file. A write must name the hash of the file that it replaces.
func (g *github) contents(w http.ResponseWriter, r *http.Request) {
	in := struct {
		Content     []byte
		SHA, Branch string
	}{Branch: r.URL.Query().Get("ref")}
	isWrite := r.Method == http.MethodPut
	if isWrite && json.NewDecoder(r.Body).Decode(&in) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	key := r.PathValue("repository") + "@" + in.Branch + ":" + r.PathValue("path")
	old, exists := g.files[key]
	hash := ""
	if exists {
		hash = fmt.Sprintf("%x", sha1.Sum(fmt.Appendf(nil, "blob %d\x00%s", len(old), old)))
	}
	noBranch := in.Branch != "" && in.Branch != g.branch
	switch {
	case noBranch, !isWrite && !exists:
		http.Error(w, `{"message": "Not Found"}`, http.StatusNotFound)
	case !isWrite:
		fmt.Fprintf(w, `{"sha": %q}`, hash)
	case in.SHA != hash:
		w.WriteHeader(http.StatusConflict)
	default:
		g.files[key] = string(in.Content)
		g.commits++
	}
}

// run runs a script of this repository in a directory, and returns its output.
func (g *github) run(t *testing.T, dir string, env []string, script string, args ...string) (string, error) {
	t.Helper()
	path, err := filepath.Abs(filepath.Join(root, script))
	require.NoError(t, err)
	cmd := exec.Command(path, args...)
	cmd.Dir = dir
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "GITHUB_API_URL=" + g.url}, env...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func dirWith(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	return dir
}

func newKey(t *testing.T) (private, public string) {
	t.Helper()
	key, err := exec.Command("openssl", "genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:1024").Output()
	require.NoError(t, err)
	derive := exec.Command("openssl", "pkey", "-pubout")
	derive.Stdin = strings.NewReader(string(key))
	pub, err := derive.Output()
	require.NoError(t, err)
	return string(key), string(pub)
}

func TestChecksBeforeTheBuild(t *testing.T) {
	t.Parallel()
	g := newGitHub(t)
	key, public := newKey(t)
	otherKey, _ := newKey(t)
	const mismatch = "::error::The secret SIGNING_KEY must be the private key of install/release.pub"
	for _, tt := range []struct {
		name, variable, public, want string
		signs                        bool
	}{
		{name: "no secret", want: "::warning::Without the secret SIGNING_KEY"},
		{name: "prerelease", variable: "GITHUB_REF_NAME=v1.2.3-rc.1", want: "::warning::"},
		{name: "secret", variable: "KEY=" + strings.TrimSpace(key), public: public, signs: true},
		{name: "lost secret", public: public, want: mismatch},
		{name: "other secret", variable: "KEY=" + otherKey, public: public, want: mismatch},
		{name: "no public key", variable: "KEY=" + key, want: mismatch},
		{name: "short version", variable: "GITHUB_REF_NAME=v1.2", want: "::error::The tag v1.2 is not a version"},
		{name: "build metadata", variable: "GITHUB_REF_NAME=v1.2.3+4", want: "::error::The tag v1.2.3+4 is not a version"},
		{name: "fork", variable: "GITHUB_REPOSITORY=bob/dapr", want: "::error::A release goes to the repository in go.mod"},
		{name: "private", variable: "PRIVATE=true", want: "::error::Make the repository public"},
		{name: "published", variable: "GITHUB_REF_NAME=v1.0.0", want: "::error::v1.0.0 is already published"},
		{name: "unknown whether published", variable: "GITHUB_REF_NAME=v4.0.3", want: "::error::GitHub answers 403"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			files := map[string]string{"go.mod": "module github.com/ann/dapr\n"}
			if tt.public != "" {
				files["install/release.pub"] = tt.public
			}
			dir := dirWith(t, files)
			env := []string{"GITHUB_REF_NAME=v1.2.3", "GITHUB_REPOSITORY=ann/dapr", "GITHUB_TOKEN=" + token, "PRIVATE=false", "KEY="}
			if tt.variable != "" {
				env = append(env, tt.variable)
			}
			file := filepath.Join(dir, "release.pem")
			out, err := g.run(t, dir, env, ".github/check-release.sh", file)
			assert.Equal(t, strings.HasPrefix(tt.want, "::error::"), err != nil, out)
			assert.Contains(t, out, tt.want)
			if !tt.signs {
				assert.NoFileExists(t, file)
				return
			}
			assert.Equal(t, key, read(t, file))
			info, err := os.Stat(file)
			require.NoError(t, err)
			assert.Equal(t, os.FileMode(0o600), info.Mode())
		})
	}
}

func TestPackages(t *testing.T) {
	t.Parallel()
	const winget = "manifests/a/ann/dapr/1.2.3/ann.dapr"
	dir := dirWith(t, map[string]string{
		"dist/homebrew/Formula/dapr.rb":             "a \"formula\" for $USER, ü\n",
		"dist/scoop/dapr.json":                      "{}",
		"dist/winget/" + winget + ".yaml":           "version\n",
		"dist/winget/" + winget + ".installer.yaml": "installer\n",
	})
	g := newGitHub(t)
	g.mu.Lock()
	g.files["homebrew-tap@:Formula/dapr.rb"] = "an older formula\n"
	g.mu.Unlock()
	publish := func(secret, version, manager string) (string, error) {
		return g.run(t, dir, []string{"PACKAGES_TOKEN=" + secret}, "install/packages.sh", "ann", version, manager)
	}

	out, err := publish("", "1.2.3", "scoop")
	require.NoError(t, err, out)
	assert.Contains(t, out, "PACKAGES_TOKEN is not set")
	out, err = publish(token, "1.2.3-rc.1", "scoop")
	require.NoError(t, err, out)
	assert.Contains(t, out, "is a prerelease")
	out, err = publish("expired", "1.2.3", "scoop")
	require.Error(t, err)
	assert.Contains(t, out, "Bad credentials")

	for range 2 {
		for _, manager := range []string{"homebrew", "scoop", "winget"} {
			out, err = publish(token, "1.2.3", manager)
			require.NoError(t, err, out)
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	assert.Equal(t, map[string]string{
		"homebrew-tap@:Formula/dapr.rb":                        "a \"formula\" for $USER, ü\n",
		"scoop-bucket@:dapr.json":                              "{}",
		"winget-pkgs@dapr-1.2.3:" + winget + ".yaml":           "version\n",
		"winget-pkgs@dapr-1.2.3:" + winget + ".installer.yaml": "installer\n",
	}, g.files)
	assert.Equal(t, 4, g.commits, "the second run must change nothing")
	assert.Equal(t, []string{"{New version: ann.dapr 1.2.3 ann:dapr-1.2.3 master}"}, g.pulls)
}
