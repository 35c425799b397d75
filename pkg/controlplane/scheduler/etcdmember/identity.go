package etcdmember

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/server/v3/embed"

	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// etcd takes certificates only from files. One file has the certificate and its key, so that both change at once.
const (
	identityFile = "identity.pem"
	rootsFile    = "roots.pem"
)

// identityFiles are the files for etcd's calls to other members.
type identityFiles struct {
	identity     *security.Provider
	dir          string
	written      *x509.Certificate
	rootsChanged <-chan struct{}
}

func writeIdentity(identity *security.Provider, dir string) (*identityFiles, error) {
	f := &identityFiles{identity: identity, dir: dir, rootsChanged: identity.Anchors().Changed()}
	err := os.MkdirAll(dir, 0o700)
	if err == nil {
		err = errors.Join(atomicfile.WriteTemporary(filepath.Join(dir, rootsFile), identity.Anchors().PEM(), 0o600), f.update())
	}
	if err != nil {
		return nil, fmt.Errorf("write the certificate for etcd; choose another directory with --identity-directory-write: %w", err)
	}
	return f, nil
}

func (f *identityFiles) update() error {
	svid, err := f.identity.GetX509SVID()
	if err != nil || svid.Certificates[0].Equal(f.written) {
		return err
	}
	chain, key, err := svid.Marshal()
	if err != nil {
		return err
	}
	if err := atomicfile.WriteTemporary(filepath.Join(f.dir, identityFile), append(chain, key...), 0o600); err != nil {
		return err
	}
	f.written = svid.Certificates[0]
	return nil
}

// keepCurrent writes each renewed certificate, until ctx ends or the roots change.
func (f *identityFiles) keepCurrent(ctx context.Context, log *slog.Logger) error {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for failed := false; ; {
		select {
		case <-ticker.C:
		case <-f.rootsChanged:
			return errRootsChanged
		case <-ctx.Done():
			return ctx.Err()
		}
		err := f.update()
		if err != nil && !failed {
			log.Warn("The renewed certificate for etcd cannot be written; trying again", "error", err)
		}
		failed = err != nil
	}
}

// dialWithIdentity makes etcd show our certificate to other members, and check theirs. It can check only a DNS
// name, so it expects one of our own: the authority gives these to every scheduler and to nobody else.
func (c *Config) dialWithIdentity(e *embed.Config) error {
	svid, err := c.Identity.GetX509SVID()
	if err != nil {
		return err
	}
	if names := svid.Certificates[0].DNSNames; len(names) > 0 {
		e.PeerTLSInfo.ServerName = names[0]
	} else if len(c.Peers) > 1 {
		return errors.New("the scheduler's certificate has no DNS name; it needs the namespace and the trust domain of the certificate authority")
	}
	file := filepath.Join(c.IdentityFolder, identityFile)
	e.PeerTLSInfo.CertFile, e.PeerTLSInfo.KeyFile = file, file
	e.PeerTLSInfo.TrustedCAFile = filepath.Join(c.IdentityFolder, rootsFile)
	return nil
}
