package mtls

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/kubernetes"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/textfile"
)

type renewOptions struct {
	*mtlsOptions

	ca       cmdutil.CAFiles
	rootKey  string // a file
	lifetime time.Duration
	restart  bool
	force    bool
	// timeout is in seconds.
	timeout int
}

// NewCmdRenew returns the command "dapr mtls renew-certificate".
func NewCmdRenew(f *cmdutil.Factory) *cobra.Command {
	opts := &renewOptions{mtlsOptions: newOptions(f)}
	cmd := &cobra.Command{
		Use:     "renew-certificate",
		Aliases: []string{"renew-cert", "rnc"},
		Short:   "Replace the certificate authority of a cluster",
		Long: `Replace the root certificate and the issuer certificate of a Kubernetes cluster with
new ones, or with your own from three files. An authority that Hyperdapr created
renews itself with the same key, and needs this command only to get a new key.

Apps need no restart: sidecars trust the old root until it expires, and get the new root
when they renew their own certificates. The old root cross-signs the new issuer, so that
sidecars with either root trust each other in the meantime.

Your own issuer certificate may not allow cross-signing. The command then names the pods
that must be restarted first, and changes nothing.`,
		Example: `  dapr mtls renew-certificate --kubernetes --valid-until 365

  # Create the new root with your own private key
  dapr mtls renew-certificate --kubernetes --private-key root.key

  # Use your own certificate authority
  dapr mtls renew-certificate --kubernetes --ca-root-certificate ca.crt --issuer-public-certificate issuer.crt --issuer-private-key issuer.key`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := needsCluster(opts.kubernetes); err != nil {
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
	flags.BoolVarP(&opts.kubernetes, "kubernetes", "k", false, "Change the current Kubernetes cluster (required)")
	opts.ca.Define(cmd)
	flags.StringVar(&opts.rootKey, "private-key", "", "File with the private key of the new root (default: a new key, which is not kept)")
	flags.DurationVar(&opts.lifetime, "valid-until", 365*day, "Time until the new certificates expire, such as 52w; a plain number means days")
	flags.Lookup("valid-until").DefValue = "365"
	flags.BoolVar(&opts.restart, "restart", false, "Also restart the control plane, and wait until it is ready")
	flags.BoolVar(&opts.force, "force", false, "Renew even if some running sidecars will not trust the new certificates")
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
	cluster, m, old, err := opts.bundle(ctx)
	if err != nil {
		return err
	}
	next, err := opts.next(m, old.Bundle)
	if err != nil {
		return err
	}
	if err := opts.checkPods(ctx, cluster, m, old.Bundle, next); err != nil {
		return err
	}
	done := opts.Status.Spin("Replacing the certificates of " + cluster.String())
	err = cluster.ReplaceTrust(ctx, old, next)
	done(err)
	if err != nil {
		return err
	}
	if opts.restart {
		err := cluster.Restart(ctx, m.Namespace, opts.Now(), kubernetes.Progress{
			Begin:   func(w kubernetes.Workload) func(error) { return opts.Status.Spin("Restarting " + w.Name) },
			Problem: func(t kubernetes.Problem) { opts.Status.Warning("%s", t) },
		})
		if err != nil {
			return err
		}
	}
	at, err := (&kubernetes.TrustBundle{Bundle: next}).RootExpiry()
	if err != nil {
		return err
	}
	opts.Status.Success("Certificate rotation is successful! Your new certificate is valid through %s", at.UTC().Format(time.RFC1123))
	return nil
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
