package image

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strconv"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"

	"github.com/hyperdapr/dapr/pkg/system/environ"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// Login returns the user's name and password for a repository, or nil. A kubelet cannot use other kinds of logins.
func (c Client) Login(ctx context.Context, repository name.Repository) *authn.AuthConfig {
	authenticator, err := authn.Resolve(ctx, c.logins(), repository)
	if err != nil {
		return nil
	}
	login, err := authn.Authorization(ctx, authenticator)
	if err != nil || login.Password == "" {
		return nil
	}
	return &authn.AuthConfig{Username: login.Username, Password: login.Password}
}

// logins has those of both engines. The library's own keychain reads Podman's only if Docker has no configuration.
func (c Client) logins() authn.Keychain {
	runtimeDir := filepath.Join("/run/containers", strconv.Itoa(os.Getuid()))
	if dir := environ.Get(c.Env, "XDG_RUNTIME_DIR"); dir != "" {
		runtimeDir = filepath.Join(dir, "containers")
	}
	podman := podmanLogins{cmp.Or(environ.Get(c.Env, "REGISTRY_AUTH_FILE"), filepath.Join(runtimeDir, "auth.json"))}
	if dir := c.configDir(); dir != "" {
		podman = append(podman, filepath.Join(dir, "containers/auth.json"))
	}
	if c.Engine == "podman" {
		return authn.NewMultiKeychain(podman, authn.DefaultKeychain)
	}
	return authn.NewMultiKeychain(authn.DefaultKeychain, podman)
}

func (c Client) home() string { return environ.Get(c.Env, environ.HomeVariable(runtime.GOOS)) }

// configDir returns the user's ~/.config, or "".
func (c Client) configDir() string {
	if dir := environ.Get(c.Env, "XDG_CONFIG_HOME"); dir != "" || c.home() == "" {
		return dir
	}
	return filepath.Join(c.home(), ".config")
}

// podmanLogins are the paths of Podman's files, in its order.
type podmanLogins []string

// Resolve implements authn.Keychain. A login may be for a registry, or for a path in it.
func (files podmanLogins) Resolve(target authn.Resource) (authn.Authenticator, error) {
	for _, file := range files {
		text, err := textfile.Read(file)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
			continue
		}
		var content struct{ Auths map[string]authn.AuthConfig }
		if err == nil && len(text) > 0 {
			err = json.Unmarshal(text, &content)
		}
		if err != nil {
			return nil, fmt.Errorf("read Podman's logins in %s: %w; correct or delete that file", file, err)
		}
		key := target.String()
		if target.RegistryStr() == name.DefaultRegistry {
			key = "docker.io" + key[len(name.DefaultRegistry):]
		}
		for ; key != "."; key = path.Dir(key) {
			if login := content.Auths[key]; login.Password != "" || login.IdentityToken != "" {
				return authn.FromConfig(login), nil
			}
		}
	}
	return authn.Anonymous, nil
}
