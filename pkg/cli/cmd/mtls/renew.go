package mtls

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/installer/revocation"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

type renewOptions struct {
	*mtlsOptions

	ca       cmdutil.CAFiles
	rootKey  string // a file
	lifetime time.Duration
	restart  bool
	force    bool
	revoke   bool
	// credentials is the directory of a self-hosted sentry, and peers are the addresses of its clients.
	credentials string
	peers       []string
	// timeout is in seconds.
	timeout int
}

// NewCmdRenew returns the command "dapr mtls renew-certificate".
func NewCmdRenew(f *cmdutil.Factory) *cobra.Command {
	opts := &renewOptions{mtlsOptions: newOptions(f)}
	cmd := &cobra.Command{
		Use:     "renew-certificate",
		Aliases: []string{"renew-cert", "rnc"},
		Short:   "Replace the certificate authority, or revoke its key",
		Long: `Replace the root certificate and the issuer certificate of a Kubernetes cluster with
new ones, or with your own from three files. An authority that Hyperdapr created
renews itself with the same key, and needs this command only to get a new key.

Apps need no restart: sidecars trust the old root until it expires, and get the new root
when they renew their own certificates. The old issuer cross-signs the new root, so that
sidecars with either root trust each other in the meantime.

Your own issuer certificate may not allow cross-signing. The command then names the pods
that must be restarted first, and changes nothing.

Use --revoke if the key or a backup has leaked. It also replaces the key for JWTs, gives
all running sidecars new certificates, and waits until they refuse the old key. Signed
workflow histories stay readable. If the command is interrupted, repeat it. Without
--kubernetes, it revokes the key of the authority that "dapr run" uses.`,
		Example: `  dapr mtls renew-certificate --kubernetes

  # Revoke a leaked key
  dapr mtls renew-certificate --kubernetes --revoke

  # Create the new root with your own private key
  dapr mtls renew-certificate --kubernetes --private-key root.key

  # Use your own certificate authority
  dapr mtls renew-certificate --kubernetes --ca-root-certificate ca.crt --issuer-public-certificate issuer.crt --issuer-private-key issuer.key`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := opts.checkMode(); err != nil {
				return err
			}
			if err := opts.check(); err != nil {
				return err
			}
			for _, note := range cmdutil.IgnoredNotes(cmd.Flags(), ignored) {
				opts.Status.Info("%s", note)
			}
			return renewRun(cmd.Context(), opts)
		},
	}
	flags := cmd.Flags()
	cmdutil.KubernetesFlag(flags, f, "Change the current Kubernetes cluster (required without --revoke)")
	opts.ca.Define(cmd)
	flags.StringVar(&opts.rootKey, "private-key", "", "File with the private key of the new root (default: a new key, which is not kept)")
	flags.DurationVar(&opts.lifetime, "valid-until", authority.RootLifetime, "Time until the new certificates expire, such as 52w; a plain number means days")
	flags.Lookup("valid-until").DefValue = strconv.Itoa(int(authority.RootLifetime / day))
	flags.BoolVar(&opts.restart, "restart", false, "Also restart the control plane, and wait until it is ready")
	flags.BoolVar(&opts.force, "force", false, "Renew even if some running sidecars will not trust the new certificates")
	flags.BoolVar(&opts.revoke, "revoke", false, "Also revoke all earlier keys, including that for JWTs")
	cmdutil.CommandLineOnly(flags, "revoke")
	flags.StringVar(&opts.credentials, "issuer-credentials", "", "Directory of your own self-hosted sentry, for --revoke")
	_ = cmd.MarkFlagDirname("issuer-credentials") // fails only for an undefined flag
	flags.StringSliceVar(&opts.peers, "peer", nil, "HOST:PORT of a self-hosted service, or of a sidecar's internal gRPC port, that --revoke must wait for; can be repeated")
	flags.IntVar(&opts.timeout, "timeout", 300, "Timeout in seconds")
	cmdutil.DefineIgnored(flags, ignored)
	cmdutil.ClusterFlags(cmd, f)
	return cmd
}

const day = 24 * time.Hour

// ignored are flags that existing scripts use.
var ignored = []cmdutil.IgnoredFlag{
	{Name: "image-variant", Default: "", Why: "the image has no variants"},
}

func (opts *renewOptions) check() error {
	switch {
	case opts.lifetime < day:
		return cmdutil.FlagErrorf("--valid-until is %v, but must be 1 day or more", opts.lifetime)
	case opts.rootKey != "" && opts.ca.Given():
		return cmdutil.FlagErrorf("--private-key creates a new root, and --ca-root-certificate uses your own: give only one of them")
	}
	return errors.Join(cmdutil.CheckTimeout(opts.timeout), opts.ca.Check())
}

func renewRun(ctx context.Context, opts *renewOptions) error {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(opts.timeout)*time.Second)
	defer cancel()
	renew := opts.revokeSelfHosted
	if opts.Kubernetes {
		renew = opts.renewCluster
	}
	next, err := renew(ctx)
	if err != nil {
		return err
	}
	at, err := (&kubernetes.TrustBundle{Bundle: next}).RootExpiry()
	if err != nil {
		return err
	}
	opts.Status.Success("Certificate rotation is successful! Your new certificate is valid through %s", at.UTC().Format(time.RFC1123))
	return nil
}

func (opts *renewOptions) renewCluster(ctx context.Context) (authority.Bundle, error) {
	cluster, m, old, err := opts.bundle(ctx)
	if err != nil {
		return authority.Bundle{}, err
	}
	next, err := opts.replace(ctx, cluster, m, old)
	if err != nil || !opts.restart {
		return next, err
	}
	return next, cluster.Restart(ctx, m.Namespace, opts.Now(), kubernetes.Progress{
		Begin:   func(w kubernetes.Workload) func(error) { return opts.Status.Spin("Restarting " + w.Name) },
		Problem: func(t kubernetes.Problem) { opts.Status.Warning("%s", t) },
	})
}

func (opts *renewOptions) replace(ctx context.Context, cluster *kubernetes.Client, m kubernetes.MTLS, stored *kubernetes.TrustBundle) (authority.Bundle, error) {
	successor := func(old authority.Bundle) (authority.Bundle, error) {
		next, err := opts.next(m, old)
		if err != nil {
			return next, err
		}
		return next, opts.checkPods(ctx, cluster, m, old, next)
	}
	if opts.revoke {
		in, err := revocation.InCluster(ctx, cluster, m)
		if err != nil {
			return authority.Bundle{}, err
		}
		return opts.revokeIn(ctx, in, cluster.String(), successor)
	}
	next, err := successor(stored.Bundle)
	if err != nil {
		return next, err
	}
	done := opts.Status.Spin("Replacing the certificates of " + cluster.String())
	err = cluster.ReplaceTrust(ctx, stored, next)
	done(err)
	return next, err
}

// checkPods returns an error that names the pods whose sidecars would not trust the new
// certificates.
func (opts *renewOptions) checkPods(ctx context.Context, cluster *kubernetes.Client, m kubernetes.MTLS, old, next authority.Bundle) error {
	if _, err := authority.Parse(old, opts.Now()); err != nil || !m.Enabled {
		return nil //nolint:nilerr // no sidecar trusts the certificates in use, so there is nothing to lose
	}
	check, err := kubernetes.NewTrustCheck(m, old, next, opts.Now())
	if err != nil {
		return err
	}
	pods, err := cluster.Distrusting(ctx, check)
	switch {
	case err != nil:
		return err
	case len(pods) == 0:
		return nil
	case opts.force:
		opts.Status.Warning("These pods will not trust the new certificates until they are restarted: %s", strings.Join(pods, ", "))
		return nil
	}
	return fmt.Errorf("these pods have not received the current root certificate yet, and would not trust the new one: %s; "+
		"restart them first, for example with \"kubectl rollout restart deployment NAME\", or wait until %s. --force renews anyway",
		strings.Join(pods, ", "), check.Learned.UTC().Format(time.RFC3339))
}

// next creates or reads the new certificate authority. The old one signs it, unless
// the old one has expired.
func (opts *renewOptions) next(m kubernetes.MTLS, old authority.Bundle) (authority.Bundle, error) {
	o := authority.Options{
		ID:  security.ID{TrustDomain: m.TrustDomain, Namespace: m.Namespace, AppID: security.Sentry},
		Now: opts.Now(), ClockSkew: m.ClockSkew, Lifetime: opts.lifetime,
	}
	_, unusable := authority.Parse(old, o.Now)
	if unusable != nil {
		opts.Status.Warning("Restart all apps after this: the old certificate authority cannot sign the new one (%v)", unusable)
	}
	if opts.rootKey != "" {
		text, err := textfile.Read(opts.rootKey)
		if err != nil {
			return authority.Bundle{}, fmt.Errorf("--private-key: %w", err)
		}
		if o.RootKey, err = authority.ParseKey(text); err != nil {
			return authority.Bundle{}, fmt.Errorf("--private-key: %s: %w", opts.rootKey, err)
		}
	}
	var next authority.Bundle
	var err error
	if opts.ca.Given() {
		next, err = opts.ca.Read()
	} else {
		next, err = authority.New(o)
	}
	if err != nil {
		return authority.Bundle{}, err
	}
	if unusable != nil {
		return authority.KeepRoots(old, next, o.Now)
	}
	return authority.Adopt(old, next, o)
}
