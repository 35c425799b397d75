package doctor

import (
	"context"
	"crypto/x509"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// anchorsVariable has the root certificates with which a sidecar starts.
const anchorsVariable = "DAPR_TRUST_ANCHORS"

// checkAuthority checks the expiry of the certificate authority that "dapr run" uses.
func checkAuthority(_ context.Context, m *Machine) ([]Finding, error) {
	if own := m.Getenv(anchorsVariable); own != "" {
		return []Finding{m.expiry(anchorsVariable, []byte(own), Error, "renew your authority, and put its new root into "+anchorsVariable)}, nil
	}
	path := filepath.Join(m.Layout.LocalService(), "authority", authority.IssuerKey)
	issuer, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	found := []Finding{m.expiry(path, issuer, Warning, "start an app with mTLS and without DAPR_SENTRY_AUTO_RENEW=false, which renews the authority")}
	if layout.Exists(filepath.Join(filepath.Dir(path), security.RevocationRecordName)) {
		found = append(found, unfinishedRevocation("dapr mtls renew-certificate --revoke"))
	}
	return found, nil
}

func unfinishedRevocation(command string) Finding {
	return warn("the revocation of the certificate authority's old key is unfinished").WithEffect("sidecars may still accept that key").WithFix("%s", command)
}

// expiry describes the certificates from a file or a variable. expired is the level for a time after their expiry.
func (m *Machine) expiry(source string, text []byte, expired Level, fix string) Finding {
	end, err := lastExpiry(text)
	switch {
	case err != nil:
		return problem("%s cannot be read: %v", source, err).WithEffect("apps with mTLS do not start").WithFix("restore the certificates in %s", source)
	case end.Before(m.Now()):
		found := warn("the certificate authority in %s expired at %s", source, date(end)).WithFix("%s", fix)
		found.Level = expired
		return found
	case end.Sub(m.Now()) < authority.ExpiresSoon:
		return warn("the certificate authority in %s expires at %s", source, date(end)).WithFix("%s", fix)
	}
	return okay("the certificate authority in %s is valid until %s", source, date(end))
}

// lastExpiry returns when all certificates in PEM text have expired.
func lastExpiry(text []byte) (time.Time, error) {
	all, err := certificates(text)
	if err != nil {
		return time.Time{}, err
	}
	return slices.MaxFunc(all, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter, nil
}

// staleAnchors finds a pod that was created with root certificates which expire soon, or have been revoked. Its sidecar
// has the current ones only in memory.
func (s *snapshot) staleAnchors(pod *corev1.Pod, current []byte) []Finding {
	renewedUntil, err := lastExpiry(current)
	if err != nil || !kubernetes.PodActive(pod) {
		return nil
	}
	given := kubernetes.SidecarAnchors(pod)
	end, err := lastExpiry(given)
	if err == nil && end.Before(renewedUntil) && end.Sub(s.Now()) < authority.ExpiresSoon {
		return []Finding{warn("the pod %s/%s was created with root certificates that are valid until %s", pod.Namespace, pod.Name, date(end)).
			WithEffect("if its sidecar's container restarts after that time, it gets no certificate").WithFix("%s", restart(pod))}
	}
	if all, _ := certificates(slices.Concat(given, []byte("\n"), current)); len(security.WithoutOriginals(all)) < len(all) {
		return []Finding{info("the pod %s/%s was created with a root certificate that has been revoked", pod.Namespace, pod.Name).
			WithEffect("if its sidecar's container restarts, it trusts that root until it has reached sentry").WithFix("%s", restart(pod))}
	}
	return nil
}
