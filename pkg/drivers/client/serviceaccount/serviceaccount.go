// Package serviceaccount reads from the Kubernetes API with the rights of the pod's service
// account. The official client would be larger than all drivers together.
package serviceaccount

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

// Account says where a pod finds the API server and its service account.
type Account struct {
	// Folder contains the certificate of the API server, the pod's namespace and its token.
	Folder    string
	LookupEnv func(string) (string, bool)
}

// OfPod is the service account that Kubernetes gives to each pod.
func OfPod() Account {
	return Account{Folder: "/var/run/secrets/kubernetes.io/serviceaccount", LookupEnv: os.LookupEnv} //nolint:forbidigo // constructors of drivers have no options
}

// Client reads from the API server. It is safe for concurrent use.
type Client struct {
	// Namespace is the pod's namespace.
	Namespace string

	account Account
	base    url.URL
	http    *http.Client
}

// Open returns a client. It does not connect.
func (a Account) Open() (*Client, error) {
	host, _ := a.LookupEnv("KUBERNETES_SERVICE_HOST")
	port, _ := a.LookupEnv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, errors.New("KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set: this component works only in a pod")
	}
	ca, err := os.ReadFile(filepath.Join(a.Folder, "ca.crt"))
	if err != nil {
		return nil, fmt.Errorf("read the service account's CA: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s contains no PEM certificate", filepath.Join(a.Folder, "ca.crt"))
	}
	namespace, err := os.ReadFile(filepath.Join(a.Folder, "namespace"))
	if err != nil {
		return nil, fmt.Errorf("read the pod's namespace: %w", err)
	}
	return &Client{
		Namespace: strings.TrimSpace(string(namespace)), account: a,
		base: url.URL{Scheme: "https", Host: net.JoinHostPort(host, port), Path: "/api/v1/namespaces/"},
		http: &http.Client{Transport: &http.Transport{
			DialContext:     deadpeer.Dial,
			TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, TLSHandshakeTimeout: 10 * time.Second,
			ResponseHeaderTimeout: 30 * time.Second, MaxIdleConnsPerHost: 1, IdleConnTimeout: time.Minute,
		}},
	}, nil
}

var names = regexp.MustCompile(`^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$`)

// CheckName returns an error if Kubernetes does not allow the name. Such a name could change
// the path of a request. kind is what has the name.
func CheckName(kind, name string) error {
	if !names.MatchString(name) || strings.Contains(name, "..") {
		return errclass.Mistake.Mark(fmt.Errorf("%s name %q is not valid in Kubernetes: use lowercase letters, digits, dashes and dots", kind, name))
	}
	return nil
}

// Get requests a path below the namespace, such as "secrets/redis". The verb and the resource
// name the right that the request needs, for the error. The caller must close the response.
func (c *Client) Get(ctx context.Context, namespace, path string, query url.Values, verb, resource string) (io.ReadCloser, error) {
	if err := CheckName("namespace", namespace); err != nil {
		return nil, err
	}
	target := c.base.JoinPath(namespace, path)
	target.RawQuery = query.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target.String(), http.NoBody)
	if err != nil {
		return nil, err
	}
	// The kubelet replaces the token while the pod runs.
	token, err := os.ReadFile(filepath.Join(c.account.Folder, "token"))
	if err != nil {
		return nil, fmt.Errorf("read the service account's token: %w", err)
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	res, err := c.http.Do(req)
	if err != nil {
		return nil, err
	}
	if res.StatusCode == http.StatusOK {
		return res.Body, nil
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, 64<<10))
	if err != nil {
		return nil, fmt.Errorf("read the API server's response: %w", err)
	}
	refusal := &Refusal{Status: res.StatusCode, Message: res.Status}
	var status struct {
		Message string `json:"message"`
	}
	if json.Unmarshal(body, &status) == nil && status.Message != "" {
		refusal.Message = status.Message
	}
	if res.StatusCode == http.StatusForbidden {
		refusal.Message += fmt.Sprintf("; give the pod's service account a Role that allows %q on %s", verb, resource)
	}
	return nil, refusal
}

// Refusal is a response of the API server with another status than 200.
type Refusal struct {
	Status  int
	Message string
}

func (r *Refusal) Error() string { return "the API server refused: " + r.Message }

// ResponseStatus returns Status, which a retry policy can match.
func (r *Refusal) ResponseStatus() int { return r.Status }

// Is reports whether target is the class of failures to which the refusal belongs.
func (r *Refusal) Is(target error) bool {
	switch r.Status {
	case http.StatusNotFound:
		return target == errclass.Rejected || target == errclass.Missing
	case http.StatusForbidden: // a Role can allow some names only
		return target == errclass.Rejected
	}
	return false
}

// Close closes the unused connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }
