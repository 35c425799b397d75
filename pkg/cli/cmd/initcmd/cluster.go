package initcmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/flags/chartflags"
	"github.com/hyperdapr/dapr/pkg/cli/image"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

// clusterOptions are the flags for --kubernetes.
type clusterOptions struct {
	namespace string
	wait      bool
	// timeout is in seconds.
	timeout  int
	ha, mtls bool
	dev      bool
	registry string
	variant  string
	files    []string
	set      []string
	ca       cmdutil.CAFiles
	backup   string
	// given reports whether the user has set a flag.
	given func(flag string) bool
}

func (o *clusterOptions) define(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVarP(&o.namespace, "namespace", "n", "", "With -k: namespace to install into; it is created if needed (default: "+
		installation.DefaultNamespace+", or "+installation.FallbackNamespace+" if the cluster denies writes there)")
	flags.BoolVar(&o.wait, "wait", false, "With -k: wait until all pods are ready")
	flags.IntVar(&o.timeout, "timeout", 300, "With -k: timeout of the installation in seconds")
	flags.BoolVar(&o.ha, "enable-ha", false, "With -k: run three pods of each service")
	flags.BoolVar(&o.mtls, "enable-mtls", true, "With -k: authenticate sidecars and encrypt calls between them")
	flags.BoolVar(&o.dev, "dev", false, "With -k: create example resources for evaluation")
	cmdutil.RegistryFlag(flags, &o.registry, image.DefaultRegistry)
	cmdutil.VariantFlag(flags, &o.variant)
	flags.StringArrayVar(&o.set, "set", nil, "With -k: value for the Helm chart, as name=value (repeatable)")
	flags.StringArrayVar(&o.files, "values", nil, "With -k: YAML file with values for the Helm chart; other flags override it (repeatable)")
	cmdutil.CommandLineOnly(flags, "values")
	flags.StringVar(&o.backup, backupFlag, "", `With -k: file of "dapr backup" to install from, or - for standard input`)
	cmdutil.CommandLineOnly(flags, backupFlag)
	o.ca.Define(cmd)
	o.given = flags.Changed
}

// check checks the flags for --kubernetes.
func (opts *initOptions) check() error {
	o := &opts.cluster
	if err := cmdutil.CheckVersion(opts.version, version.Version()); err != nil {
		return err
	}
	if err := cmdutil.CheckVariant(o.variant); err != nil {
		return err
	}
	if err := cmdutil.CheckTimeout(o.timeout); err != nil {
		return err
	}
	return o.ca.Check()
}

func clusterRun(ctx context.Context, opts *initOptions) error {
	o := &opts.cluster
	values, err := o.values(opts.Now())
	if err != nil {
		return err
	}
	cluster, err := opts.Cluster()
	if err != nil {
		return err
	}
	controlPlane := installer.New(cluster)
	opts.Status.Pending("Making the jump to hyperspace...")
	for _, note := range opts.notes {
		opts.Status.Info("%s", note)
	}
	opts.Status.Info("Installing into %s", controlPlane.Cluster)
	namespace, err := controlPlane.InstallAnywhere(ctx, installer.InstallOptions{
		Namespace: o.namespace,
		Values:    values,
		Wait:      o.wait,
		Timeout:   time.Duration(o.timeout) * time.Second,
		Dev:       o.dev,
	}, opts.Status)
	if err != nil {
		return err
	}
	opts.Status.Success("Success! The control plane is installed in the namespace %s. To check it: dapr status -k", namespace)
	opts.Status.Info("To get started: https://github.com/%s/dapr/blob/main/docs/guide/kubernetes.md", version.Owner)
	return nil
}

// values returns the chart's values for the flags. --set overrides the other flags,
// except for the certificates.
func (o *clusterOptions) values(now time.Time) (helm.Values, error) {
	v := helm.Values{}
	v.Put(o.ha, "global", "ha", "enabled")
	v.Put(o.mtls, "global", "mtls", "enabled")
	return o.override(v, now)
}

// override applies the files of values, and then the given flags, but not the defaults of the others.
func (o *clusterOptions) override(v helm.Values, now time.Time) (helm.Values, error) {
	fromFiles, err := chartflags.ReadFiles(o.files)
	if err != nil {
		return nil, err
	}
	chartflags.Merge(v, fromFiles)
	if o.given("enable-ha") {
		v.Put(o.ha, "global", "ha", "enabled")
	}
	if o.given("enable-mtls") {
		v.Put(o.mtls, "global", "mtls", "enabled")
	}
	if err := chartflags.Apply(v, o.registry, o.set); err != nil {
		return nil, err
	}
	if !o.ca.Given() {
		return v, nil
	}
	bundle, err := o.ca.Read()
	if err != nil {
		return nil, err
	}
	if _, err := authority.Parse(bundle, now); err != nil {
		return nil, fmt.Errorf("--ca-root-certificate, --issuer-public-certificate, --issuer-private-key: %w", err)
	}
	v.Put(strings.TrimSpace(string(bundle.Anchors))+"\n", "dapr_sentry", "tls", "root", "certPEM")
	v.Put(strings.TrimSpace(string(bundle.Issuer))+"\n", "dapr_sentry", "tls", "issuer", "certPEM")
	v.Put(strings.TrimSpace(string(bundle.Key))+"\n", "dapr_sentry", "tls", "issuer", "keyPEM")
	return v, nil
}
