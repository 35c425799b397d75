package etcd

import (
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"testing"

	kitmetadata "github.com/dapr/kit/metadata"
	"github.com/stretchr/testify/require"
)

// Settings of state.etcd: tlsEnable, ca, cert, key.
func TestTLSSettingsReachTheClient(t *testing.T) {
	server := httptest.NewTLSServer(nil) // for its certificate
	server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	require.NoError(t, err)
	certificate := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))

	var s settings
	require.NoError(t, kitmetadata.DecodeMetadata(map[string]string{
		"tlsEnable": "true", "ca": certificate, "cert": certificate, "key": string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})),
	}, &s))
	config, err := s.tls()
	require.NoError(t, err)
	require.Equal(t, server.Certificate().Raw, config.Certificates[0].Certificate[0])
	_, err = server.Certificate().Verify(x509.VerifyOptions{Roots: config.RootCAs})
	require.NoError(t, err)

	s.TLSEnable = false
	config, err = s.tls()
	require.NoError(t, err)
	require.Nil(t, config)
}
