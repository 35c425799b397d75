package revocation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/dapr/kit/crypto/pem"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// filesReload exceeds the interval at which sentry reads its directory.
const filesReload = 3 * time.Second

// SelfHosted returns the authority in a directory. Its processes are the sidecars in the registry of running sidecars,
// and those at the addresses. The error is fs.ErrNotExist if the directory has no authority.
func SelfHosted(dir, registry string, addresses []string) (*Installation, error) {
	issuer, err := textfile.Read(filepath.Join(dir, authority.IssuerKey))
	if err != nil {
		return nil, err
	}
	return &Installation{
		Sentry: sentryOf(issuer), jwtKey: defaultJWTKey, jwks: defaultJWKS, reload: filesReload,
		update: func(_ context.Context, change func(files) error) error { return updateDirectory(dir, change) },
		peers: func(context.Context, record) (all []peer, _ error) {
			for _, address := range addresses {
				all = append(all, peer{name: address, dial: dialer(address), mayHideOld: true})
			}
			running, err := instances.List(registry)
			for _, sidecar := range running {
				if slices.Contains(addresses, sidecar.Address) {
					continue
				}
				name := fmt.Sprintf("%s with the process ID %d", sidecar.AppID, sidecar.PID)
				all = append(all, peer{name: name, dial: dialer(sidecar.Address), mayBeForeign: true})
			}
			return all, err
		},
	}, nil
}

// sentryOf returns the identity in a generated issuer certificate, or else sentry's default one.
func sentryOf(issuer []byte) security.ID {
	if chain, err := pem.DecodePEMCertificates(issuer); err == nil && len(chain[0].URIs) == 1 {
		if id, err := security.ParseID(chain[0].URIs[0].String()); err == nil && id.AppID == security.Sentry {
			return id
		}
	}
	return security.ID{TrustDomain: "localhost", Namespace: "default", AppID: security.Sentry}
}

func dialer(address string) func(context.Context) (net.Conn, error) {
	return func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", address) }
}

// writeOrder begins with the record and ends with the key, because the next run repeats the writes while the key is the old one.
var writeOrder = []struct {
	name string
	mode fs.FileMode
}{
	{security.RevocationRecordName, 0o600}, {defaultJWTKey, 0o600}, {defaultJWKS, 0o644},
	{authority.AnchorsKey, 0o644}, {authority.IssuerKey, 0o644}, {authority.SecretKey, 0o600},
}

func updateDirectory(dir string, change func(files) error) (err error) {
	release, err := filelock.Acquire(filepath.Join(dir, ".lock")) // Sentry takes it too, to write or if the files do not fit together.
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	before := make(files)
	for _, file := range writeOrder {
		if before[file.name], err = textfile.Read(filepath.Join(dir, file.name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	after := maps.Clone(before)
	if err := change(after); err != nil {
		return err
	}
	for _, file := range writeOrder {
		path := filepath.Join(dir, file.name)
		switch data := after[file.name]; {
		case bytes.Equal(data, before[file.name]):
			continue
		case data == nil:
			err = os.Remove(path)
		default:
			err = atomicfile.WriteFile(path, data, file.mode)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
