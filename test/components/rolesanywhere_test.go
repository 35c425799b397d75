package components

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	kitpem "github.com/dapr/kit/crypto/pem"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	testauthority "github.com/hyperdapr/dapr/test/helpers/authority"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/rotation"
)

var rolesAnywhereSignature = regexp.MustCompile(`^AWS4-X509-ECDSA-SHA256 Credential=(\d+)/(\S+), SignedHeaders=(\S+), Signature=(\w+)$`)

// rolesAnywhere has sentry's root as its trust anchor. A session ends with the certificate.
func (c *mockCloud) rolesAnywhere(r *http.Request) (string, error) {
	leaf, err := c.verifyChain(r.Header.Get("X-Amz-X509") + "," + r.Header.Get("X-Amz-X509-Chain"))
	if err != nil {
		return "", err
	}
	parts := rolesAnywhereSignature.FindStringSubmatch(r.Header.Get("Authorization"))
	if parts == nil || parts[1] != leaf.SerialNumber.String() {
		return "", errors.New("the signature does not name the certificate")
	}
	scope, signedHeaders := parts[2], parts[3]
	r.Header.Set("Host", r.Host)
	var headers strings.Builder
	for header := range strings.SplitSeq(signedHeaders, ";") {
		fmt.Fprintf(&headers, "%s:%s\n", header, r.Header.Get(header))
	}
	body, _ := io.ReadAll(r.Body)
	canonical := fmt.Appendf(nil, "POST\n/sessions\n\n%s\n%s\n%x", &headers, signedHeaders, sha256.Sum256(body))
	signed := fmt.Appendf(nil, "AWS4-X509-ECDSA-SHA256\n%s\n%s\n%x", r.Header.Get("X-Amz-Date"), scope, sha256.Sum256(canonical))
	signature, _ := hex.DecodeString(parts[4])
	if err := leaf.CheckSignature(x509.ECDSAWithSHA256, signed, signature); err != nil {
		return "", err
	}
	var session struct{ RoleArn string }
	if err := json.Unmarshal(body, &session); err != nil {
		return "", err
	}
	return fmt.Sprintf(`{"credentialSet": [{"credentials": {"accessKeyId": %q, "secretAccessKey": "any", "expiration": %q}}]}`,
		c.issue(session.RoleArn, c.proofOf(parts[1])), leaf.NotAfter.Format(time.RFC3339)), nil
}

// verifyChain returns the first of the certificates if it is the app's, and if it meets the rules of Roles Anywhere.
func (c *mockCloud) verifyChain(list string) (leaf *x509.Certificate, _ error) {
	intermediates := x509.NewCertPool()
	for encoded := range strings.SplitSeq(list, ",") {
		der, _ := base64.StdEncoding.DecodeString(encoded)
		certificate, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, err
		}
		leaf = cmp.Or(leaf, certificate)
		intermediates.AddCert(certificate)
	}
	switch {
	case strings.Count(list, ",") > 5:
		return nil, errors.New("the chain has more than five issuers")
	case len(leaf.URIs) != 1 || leaf.URIs[0].String() != appSPIFFEID:
		return nil, fmt.Errorf("the certificate is for %v", leaf.URIs)
	case leaf.IsCA, leaf.KeyUsage&x509.KeyUsageDigitalSignature == 0, leaf.Subject.String() == "":
		return nil, errors.New("the certificate must have a subject, and must sign data but no certificates")
	}
	roots, err := trustAnchor(c.sentry.anchors)
	if err != nil {
		return nil, err
	}
	paths, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates})
	for _, path := range paths {
		if err = checkAlgorithms(path); err == nil {
			break
		}
	}
	return leaf, err
}

// trustAnchor refuses the certificates from which AWS would create no trust anchor.
func trustAnchor(text string) (*x509.CertPool, error) {
	certificates, err := kitpem.DecodePEMCertificates([]byte(text))
	if err != nil {
		return nil, err
	}
	if len(certificates) > 2 {
		return nil, errors.New("a trust anchor holds at most two certificates")
	}
	roots := x509.NewCertPool()
	for _, c := range certificates {
		if !c.IsCA || c.KeyUsage&x509.KeyUsageCertSign == 0 {
			return nil, errors.New("a trust anchor must sign certificates")
		}
		roots.AddCert(c)
	}
	return roots, checkAlgorithms(certificates)
}

// checkAlgorithms accepts keys for RSA and ECDSA, and signatures with SHA-256 or stronger.
func checkAlgorithms(certificates []*x509.Certificate) error {
	signatures := []x509.SignatureAlgorithm{
		x509.SHA256WithRSA, x509.SHA384WithRSA, x509.SHA512WithRSA, x509.ECDSAWithSHA256, x509.ECDSAWithSHA384, x509.ECDSAWithSHA512,
	}
	for _, c := range certificates {
		knownKey := c.PublicKeyAlgorithm == x509.RSA || c.PublicKeyAlgorithm == x509.ECDSA
		if !knownKey || !slices.Contains(signatures, c.SignatureAlgorithm) {
			return fmt.Errorf("%s has a key for %s, and is signed with %s", c.Subject, c.PublicKeyAlgorithm, c.SignatureAlgorithm)
		}
	}
	return nil
}

// TestRolesAnywhereAfterRotations follows the steps of docs/guide/security.md.
func TestRolesAnywhereAfterRotations(t *testing.T) {
	o := authority.Options{ID: security.ID{TrustDomain: "cluster.local", Namespace: "default", AppID: security.Sentry}, Now: time.Now()}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	logIn := func(anchor []byte, b authority.Bundle) error {
		a, err := authority.Parse(b, o.Now)
		require.NoError(t, err)
		app := security.ID{TrustDomain: "public", Namespace: "default", AppID: "shop"}
		chain, err := a.Sign(authority.Request{ID: app, Public: key.Public(), Now: o.Now, TTL: time.Hour})
		require.NoError(t, err)
		var encoded []string
		for _, c := range chain {
			encoded = append(encoded, base64.StdEncoding.EncodeToString(c.Raw))
		}
		_, err = (&mockCloud{sentry: sentryKeys{anchors: string(anchor)}}).verifyChain(strings.Join(encoded, ","))
		return err
	}
	firstRoot := func(b authority.Bundle) []byte {
		block, _ := pem.Decode(b.Anchors)
		return pem.EncodeToMemory(block)
	}
	withEd25519 := o
	withEd25519.RootKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	first, err := authority.New(withEd25519)
	require.NoError(t, err)
	require.ErrorContains(t, logIn(first.Anchors, first), "Ed25519")

	second, err := rotation.Rotate(first, o)
	require.NoError(t, err)
	require.ErrorContains(t, logIn(second.Anchors, second), "Ed25519")
	require.NoError(t, logIn(firstRoot(second), second))

	third, err := rotation.Rotate(second, o)
	require.NoError(t, err)
	require.ErrorContains(t, logIn(third.Anchors, third), "at most two certificates")
	require.NoError(t, logIn(firstRoot(second), third), "the old issuer has signed the new one")
	for _, b := range []authority.Bundle{second, third} {
		require.NoError(t, logIn(slices.Concat(firstRoot(third), firstRoot(second)), b))
	}
}

func TestRolesAnywhereDriverAfterRenewals(t *testing.T) {
	t.Parallel()
	o := authority.Options{ID: security.ID{TrustDomain: "localhost", Namespace: "default", AppID: security.Sentry}, Now: time.Now().AddDate(0, -7, 0)}
	first, err := authority.New(o)
	require.NoError(t, err)
	o.Lifetime = authority.RootLifetime
	previous, rotated := first, first
	for range 3 {
		previous = rotated
		rotated, err = rotation.Rotate(previous, o)
		require.NoError(t, err)
	}
	for name, c := range map[string]struct{ stored, atAWS authority.Bundle }{
		"sentry renews at its start":        {first, first},
		"rotations, with the previous root": {rotated, previous},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for name, text := range map[string][]byte{authority.AnchorsKey: c.stored.Anchors, authority.IssuerKey: c.stored.Issuer, authority.SecretKey: c.stored.Key} {
				require.NoError(t, os.WriteFile(filepath.Join(dir, name), text, 0o600))
			}
			ca, wait, err := testauthority.Start(t.Context(), t.TempDir(), "{}", "--issuer-credentials", dir)
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, wait()) })
			require.Greater(t, strings.Count(ca.Env, "BEGIN"), 1, "the authority is renewed")
			root, _ := pem.Decode(c.atAWS.Anchors)
			cloud := startMockCloud(t, sentryKeys{anchors: string(pem.EncodeToMemory(root))})
			user := cloudUser{name: "manager", typ: "secretstores.aws.secretmanager", call: getSecret, principal: "role", settings: settings{
				"region": "eu-west-1", "trustAnchorArn": "anchor", "trustProfileArn": "profile", "assumeRoleArn": "role",
			}}
			cloud.expect(cloud.startSidecar(t, rig.Given{Args: ca.Args, Env: []string{ca.Env}}, user), firstSVID, user)
		})
	}
}
