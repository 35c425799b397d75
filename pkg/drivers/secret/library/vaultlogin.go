package library

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"reflect"
	"strings"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/secretstores"
	"github.com/dapr/components-contrib/secretstores/hashicorp/vault"
	kitmetadata "github.com/dapr/kit/metadata"

	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
	"github.com/hyperdapr/dapr/pkg/runtime/watchhttp"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

var (
	vaultClientField  = unexported.Declare[*http.Client]("client", unexported.MadeBy(vault.NewHashiCorpVaultSecretStore))
	vaultAddressField = unexported.Declare[string]("vaultAddress", unexported.MadeBy(vault.NewHashiCorpVaultSecretStore))
)

const (
	serviceAccountToken = "/var/run/secrets/kubernetes.io/serviceaccount/token"
	// maxLoginResponse is in bytes.
	maxLoginResponse = 1 << 20
	// reloginPause is the least time between two logins because of a 403, which Vault also returns for a secret that the
	// role must not read.
	reloginPause = 10 * time.Second
)

// loginSettings are unknown to the library.
type loginSettings struct {
	Method    string `mapstructure:"vaultAuthMethod"`
	Role      string `mapstructure:"vaultKubernetesRole"`
	MountPath string `mapstructure:"vaultKubernetesMountPath"`
	TokenPath string `mapstructure:"vaultServiceAccountTokenPath"`
}

// vaultStore adds Vault's Kubernetes authentication to the library's driver, which knows only fixed tokens.
type vaultStore struct{ secretstores.SecretStore }

// GetComponentMetadata returns the names of the settings.
func (v vaultStore) GetComponentMetadata() metadata.MetadataMap {
	names := store{SecretStore: v.SecretStore}.GetComponentMetadata()
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[loginSettings](), &names, metadata.SecretStoreType) // fails only without a struct
	return names
}

// Init implements secretstores.SecretStore. With the method kubernetes, it logs in.
func (v vaultStore) Init(ctx context.Context, m secretstores.Metadata) error {
	var s loginSettings
	if err := kitmetadata.DecodeMetadata(m.Properties, &s); err != nil {
		return err
	}
	token, _ := metadata.GetMetadataProperty(m.Properties, "vaultToken")
	tokenFile, _ := metadata.GetMetadataProperty(m.Properties, "vaultTokenMountPath")
	switch method := strings.ToLower(cmp.Or(s.Method, "token")); {
	case method == "token":
		return v.SecretStore.Init(ctx, m)
	case method != "kubernetes":
		return fmt.Errorf("vaultAuthMethod is %.40q: use token or kubernetes", s.Method)
	case s.Role == "":
		return errors.New("vaultAuthMethod kubernetes needs vaultKubernetesRole, the name of a role in Vault")
	case token != "" || tokenFile != "":
		return errors.New("vaultAuthMethod kubernetes gets its own token: remove vaultToken and vaultTokenMountPath")
	}
	m.Properties = maps.Clone(m.Properties)
	maps.DeleteFunc(m.Properties, func(name, _ string) bool { return strings.EqualFold(name, "vaultToken") })
	m.Properties["vaultToken"] = "replaced in each request" // the library insists on one
	if err := v.SecretStore.Init(ctx, m); err != nil {
		return err
	}
	client := *vaultClientField.Of(v.SecretStore)
	address := strings.TrimSuffix(*vaultAddressField.Of(v.SecretStore), "/")
	login := &vaultLogin{
		next: client.Transport, turn: make(chan struct{}, 1), role: s.Role, tokenPath: cmp.Or(s.TokenPath, serviceAccountToken),
		url: address + "/v1/auth/" + cmp.Or(strings.Trim(s.MountPath, "/"), "kubernetes") + "/login",
	}
	client.Transport = login
	_, err := login.current(watchhttp.Context(ctx), "")
	return err
}

// vaultLogin is an http.RoundTripper for requests without a body. It adds a token, and logs in when it needs a new one.
type vaultLogin struct {
	next                 http.RoundTripper
	url, role, tokenPath string

	// turn is the lock of the following fields. Unlike a mutex, it lets a caller give up.
	turn  chan struct{}
	token string
	// stale is when two thirds of the token's lease have passed. It is zero if the token does not expire.
	stale time.Time
	// replaced is when a refused token was last replaced.
	replaced time.Time
}

// RoundTrip implements http.RoundTripper. It repeats a refused request with a new token, because a token can be revoked.
func (l *vaultLogin) RoundTrip(req *http.Request) (*http.Response, error) {
	token, err := l.current(req.Context(), "")
	if err != nil {
		return nil, err
	}
	res, err := l.send(req, token)
	if err != nil || res.StatusCode != http.StatusForbidden {
		return res, err
	}
	fresh, err := l.current(req.Context(), token)
	if err == nil && fresh == token {
		return res, nil
	}
	res.Body.Close()
	if err != nil {
		return nil, err
	}
	return l.send(req, fresh)
}

func (l *vaultLogin) send(req *http.Request, token string) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.Header.Set("X-Vault-Token", token)
	return l.next.RoundTrip(req)
}

// current returns the token for a request. refused is one that Vault has not accepted, or "".
func (l *vaultLogin) current(ctx context.Context, refused string) (string, error) {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	now := time.Now()
	switch {
	case l.token == "" || !l.stale.IsZero() && now.After(l.stale):
	case l.token == refused && now.Sub(l.replaced) >= reloginPause:
		l.replaced = now
	default:
		return l.token, nil
	}
	token, lease, err := l.logIn(ctx)
	if err != nil {
		return "", fmt.Errorf("authenticate to Vault with the role %s: %w", l.role, err)
	}
	l.token = token
	l.stale = time.Time{}
	if lease > 0 {
		l.stale = now.Add(lease / 3 * 2)
	}
	return token, nil
}

// logIn reads the service account's token each time, because the kubelet replaces it.
func (l *vaultLogin) logIn(ctx context.Context) (token string, lease time.Duration, err error) {
	jwt, err := textfile.Read(l.tokenPath)
	if err != nil {
		return "", 0, fmt.Errorf("read the service account's token; mount it in the pod, or set vaultServiceAccountTokenPath: %w", err)
	}
	body, _ := json.Marshal(map[string]string{"role": l.role, "jwt": string(bytes.TrimSpace(jwt))}) // it has only strings
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, l.url, bytes.NewReader(body))
	if err != nil {
		return "", 0, err
	}
	req.Header.Set("X-Vault-Request", "true")
	res, err := (&http.Client{Transport: l.next}).Do(req) // a standby server redirects
	if err != nil {
		return "", 0, err
	}
	defer res.Body.Close()
	var result struct {
		Errors []string `json:"errors"`
		Auth   struct {
			Token   string `json:"client_token"`
			Seconds int64  `json:"lease_duration"`
		} `json:"auth"`
	}
	err = json.NewDecoder(io.LimitReader(res.Body, maxLoginResponse)).Decode(&result)
	if err != nil || result.Auth.Token == "" {
		return "", 0, fmt.Errorf("the response has the status %d and no token: %.300q; check vaultKubernetesRole and vaultKubernetesMountPath",
			res.StatusCode, strings.Join(result.Errors, "; "))
	}
	return result.Auth.Token, time.Duration(result.Auth.Seconds) * time.Second, nil
}
