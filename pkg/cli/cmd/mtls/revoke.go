package mtls

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/installer/revocation"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/security/authority"
)

// checkMode checks the flags that depend on --kubernetes.
func (opts *renewOptions) checkMode() error {
	switch {
	case !opts.Kubernetes && !opts.revoke:
		return cmdutil.FlagErrorf("--kubernetes (-k) is required: a self-hosted authority renews itself, and --revoke replaces its key")
	case !opts.Kubernetes && opts.restart:
		return cmdutil.FlagErrorf("--restart needs --kubernetes (-k)")
	case opts.Kubernetes && (opts.credentials != "" || len(opts.peers) > 0):
		return cmdutil.FlagErrorf("--issuer-credentials and --peer do not work with --kubernetes (-k)")
	case opts.credentials != "" && len(opts.peers) == 0 && !opts.force:
		return cmdutil.FlagErrorf("only your sidecars on this machine are found: name each other sidecar and service of that sentry with --peer, or add --force")
	}
	for _, address := range opts.peers {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return cmdutil.FlagErrorf("--peer %q must be HOST:PORT", address)
		}
	}
	return nil
}

func (opts *renewOptions) revokeSelfHosted(ctx context.Context) (authority.Bundle, error) {
	l, err := opts.Layout()
	if err != nil {
		return authority.Bundle{}, err
	}
	dir := cmp.Or(opts.credentials, filepath.Join(l.LocalService(), "authority"))
	in, err := revocation.SelfHosted(dir, l.Instances(), opts.peers)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%s has no certificate authority; use --kubernetes (-k) for a cluster, or --issuer-credentials for the directory of your own sentry", dir)
	}
	if err != nil {
		return authority.Bundle{}, err
	}
	m := kubernetes.MTLS{TrustDomain: in.Sentry.TrustDomain, Namespace: in.Sentry.Namespace, ClockSkew: time.Duration(resource.NewConfiguration().Spec.MTLS.AllowedClockSkew)}
	return opts.revokeIn(ctx, in, "the self-hosted authority in "+dir, func(old authority.Bundle) (authority.Bundle, error) {
		next, err := opts.next(m, old)
		if err != nil || opts.force {
			return next, err
		}
		check, err := kubernetes.NewTrustCheck(m, next, next, opts.Now())
		if _, unusable := authority.Parse(old, opts.Now()); err == nil && unusable == nil && !check.TrustedUnder(old.Anchors) {
			err = errors.New("your issuer may not cross-sign its successor, so running sidecars would not trust the new certificates: stop them, and add --force")
		}
		return next, err
	})
}

func (opts *renewOptions) revokeIn(ctx context.Context, in *revocation.Installation, name string, successor func(authority.Bundle) (authority.Bundle, error)) (authority.Bundle, error) {
	result, err := in.Run(ctx, revocation.Options{Successor: successor, Force: opts.force, Now: opts.Now, Status: opts.Status})
	if err != nil {
		return authority.Bundle{}, err
	}
	opts.Status.Success("The old keys of %s are revoked. Running sidecars and services that were checked, and refuse them: %d", name, result.Refusing)
	if !opts.Kubernetes {
		opts.Status.Info("No cluster was changed. To revoke a cluster's key, add --kubernetes (-k)")
	}
	opts.Status.Info("Back up the new authority, because an earlier backup would restore the old keys. Replace other copies of the root, as in AWS IAM Roles Anywhere")
	opts.Status.Info("Open connections stay open. If somebody may have used the old key, also restart the apps and the control plane")
	return result.Bundle, nil
}
