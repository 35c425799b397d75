package daprd

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestHTTPEndpointsWithKubernetesSecrets(t *testing.T) {
	t.Parallel()
	outside := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "client certificates: %d", len(r.TLS.PeerCertificates))
	}))
	outside.TLS = &tls.Config{ClientAuth: tls.RequestClientCert, MinVersion: tls.VersionTLS12}
	outside.Config.ErrorLog = log.New(io.Discard, "", 0) // one handshake fails on purpose
	outside.StartTLS()
	t.Cleanup(outside.Close)
	key, err := x509.MarshalPKCS8PrivateKey(outside.TLS.Certificates[0].PrivateKey)
	require.NoError(t, err)

	c := startControlPlane(t)
	c.api.Add("/api/v1/namespaces/shop/secrets", &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "pair"}, Data: map[string][]byte{
		"tls.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: outside.Certificate().Raw}),
		"tls.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
	}})
	ref := func(secret, key string) any {
		return map[string]any{"secretKeyRef": map[string]any{"name": secret, "key": key}}
	}
	certificate, privateKey := ref("pair", "tls.crt"), ref("pair", "tls.key")
	endpoints := map[string]struct {
		clientTLS map[string]any
		status    int
		body      string
	}{
		"mutual":    {map[string]any{"rootCA": certificate, "certificate": certificate, "privateKey": privateKey}, 200, "client certificates: 1"},
		"trusted":   {map[string]any{"rootCA": certificate}, 200, "client certificates: 0"},
		"untrusted": {map[string]any{"certificate": certificate, "privateKey": privateKey}, 500, "tls: failed to verify certificate"},
		"missing":   {map[string]any{"rootCA": ref("absent", "ca.crt")}, 500, `clientTLS rootCA: secret \"absent\"`},
		"unusable":  {map[string]any{"rootCA": privateKey}, 500, "clientTLS.rootCA holds no PEM certificate"},
	}
	for name, e := range endpoints {
		c.api.Add("/apis/dapr.io/v1alpha1/namespaces/shop/httpendpoints", map[string]any{
			"apiVersion": "dapr.io/v1alpha1", "kind": "HTTPEndpoint", "metadata": map[string]any{"name": name},
			"spec": map[string]any{"baseUrl": outside.URL, "clientTLS": e.clientTLS}, "auth": map[string]any{"secretStore": ""},
		})
	}
	port := servers.FreePort(t)
	c.operator(port)
	s := c.sidecar(port, "--enable-mtls")
	s.WaitLog("HTTP server is running on port")
	get := func(path string) rig.Answer {
		a, err := rig.Request(http.DefaultClient, http.MethodGet, "http://127.0.0.1:"+apiPort.FindStringSubmatch(s.Log())[1]+path, "")
		require.NoError(t, err)
		return a
	}
	eventually.True(t, func() bool { return get("/v1.0/healthz").Status == http.StatusNoContent }, "the sidecar is ready")
	s.WaitLog("All outstanding components processed")

	for name, e := range endpoints {
		require.Contains(t, get("/v1.0/metadata").Body, `{"name":"`+name+`"}`)
		a := get("/v1.0/invoke/" + name + "/method/hello")
		require.Equal(t, e.status, a.Status, "%s: %s", name, a.Body)
		require.Contains(t, a.Body, e.body, name)
	}
	require.True(t, s.Running())
	require.NotContains(t, s.Log(), "PRIVATE KEY")
}
