package redisclient

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"math/big"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
)

// A hosted cluster announces its shards by IP address, and its certificate has only names.
func TestAnAnnouncedAddressMayHaveTheCertificateOfRedisHost(t *testing.T) {
	t.Parallel()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), DNSNames: []string{"*.cache.test"}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(t, err)
	certificate, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	trusted := x509.NewCertPool()
	trusted.AddCert(certificate)
	shard, err := miniredis.RunTLS(&tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}})
	require.NoError(t, err)
	defer shard.Close()

	dial := func(redisHost, address string, roots *x509.CertPool) error {
		o := &redis.UniversalOptions{Addrs: []string{redisHost}, TLSConfig: &tls.Config{RootCAs: roots}}
		conn, err := dialer(o, new(conns.Group))(t.Context(), "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	}
	require.NoError(t, dial("shop.cache.test:10000", shard.Addr(), trusted))
	require.ErrorAs(t, dial("shop.other.test:10000", shard.Addr(), trusted), new(x509.HostnameError))
	require.ErrorAs(t, dial("shop.cache.test:10000", "localhost:"+shard.Port(), trusted), new(x509.HostnameError))
	require.ErrorAs(t, dial("shop.cache.test:10000", shard.Addr(), x509.NewCertPool()), new(x509.UnknownAuthorityError))
}

func TestTheLimitsForSentinelsDoNotApplyToData(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"failover": "true", "sentinelMasterName": "main", "redisMaxRetries": "5"}
	o := open(t, "127.0.0.1:1", settings).UniversalClient.(*redis.Client).Options() // it does not connect
	require.Equal(t, []time.Duration{0, 0, 30 * time.Second}, []time.Duration{o.ReadTimeout, o.WriteTimeout, o.PoolTimeout})
	require.Equal(t, 5, o.MaxRetries)
	settings["readTimeout"] = "7s"
	o = open(t, "127.0.0.1:1", settings).UniversalClient.(*redis.Client).Options()
	require.Equal(t, []time.Duration{7 * time.Second, 7 * time.Second, 8 * time.Second}, []time.Duration{o.ReadTimeout, o.WriteTimeout, o.PoolTimeout})
}
