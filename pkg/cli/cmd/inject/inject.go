// Package inject implements "dapr inject".
package inject

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/manifest"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/system/version"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

type injectOptions struct {
	*cmdutil.Factory

	source      string
	anchorsFile string
	settings    inject.Settings
}

// NewCmdInject returns the command "dapr inject".
func NewCmdInject(f *cmdutil.Factory) *cobra.Command {
	opts := &injectOptions{Factory: f}
	opts.settings = inject.Defaults("ghcr.io/"+version.Owner+"/dapr:"+version.Version(), "")
	s := &opts.settings
	var pullPolicy string
	cmd := &cobra.Command{
		Use:   "inject [flags] FILE|DIR|URL|-",
		Short: "Add the sidecar to the pods of a Kubernetes manifest",
		Long: `Read a Kubernetes manifest, add the sidecar to its pods, and print the manifest.
The result is the same as from the sidecar injector in a cluster. Use it to review
what the injector does, or in clusters without admission webhooks.

Pods without the annotation dapr.io/enabled stay unchanged. Standard error says for
each pod whether it gets a sidecar, and why. The injector in a cluster does not add
a second sidecar.

Without --namespace, the command asks the current cluster for the namespace of its control
plane. If that cluster needs a login program, it does so only with --trust-anchors,
--context or --kubeconfig. If it finds no control plane, it uses dapr-system.`,
		Example: `  # Show what the injector would change
  dapr inject node.yaml | diff node.yaml -

  # Apply a manifest with the certificates that sidecars trust
  kubectl get configmap dapr-trust-bundle -n CONTROL_PLANE_NAMESPACE -o jsonpath='{.data.ca\.crt}' > ca.crt
  dapr inject --trust-anchors ca.crt ./deploy | kubectl apply -f -

  # Annotate and inject
  dapr annotate -k --app-id nodeapp --app-port 3000 node.yaml | dapr inject -`,
		Args: cmdutil.ManifestArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.source = args[0]
			s.ImagePullPolicy = corev1.PullPolicy(pullPolicy)
			return injectRun(cmd.Context(), opts)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&s.Image, "image", s.Image, "Image of the sidecar")
	cmdutil.EnumVar(cmd, &pullPolicy, "image-pull-policy", "", string(corev1.PullIfNotPresent), "When to pull the image",
		string(corev1.PullAlways), string(corev1.PullIfNotPresent), string(corev1.PullNever))
	flags.StringSliceVar(&s.ImagePullSecrets, "image-pull-secret", nil, "Secret in the pod's namespace with which the image is pulled (repeatable)")
	flags.StringVarP(&s.Namespace, "namespace", "n", s.Namespace, "Namespace of the control plane (default: found automatically)")
	flags.StringVar(&s.ClusterDomain, "cluster-domain", s.ClusterDomain, "Domain of the cluster's services")
	flags.StringVar(&s.TrustDomain, "trust-domain", s.TrustDomain, "Trust domain of the control plane")
	flags.StringVar(&opts.anchorsFile, "trust-anchors", "", "File with the root certificates that sidecars trust; required with --enable-mtls")
	flags.BoolVar(&s.MTLS, "enable-mtls", s.MTLS, "Authenticate sidecars and encrypt calls between them")
	flags.BoolVar(&s.Scheduler, "enable-scheduler", s.Scheduler, "Connect sidecars to the scheduler of the control plane")
	flags.BoolVar(&s.NativeSidecar, "native-sidecar", false, "Run the sidecar as a native sidecar container (Kubernetes 1.29 and later)")
	cmdutil.ClusterFlags(cmd, f)
	return cmd
}

func injectRun(ctx context.Context, opts *injectOptions) error {
	for _, name := range opts.settings.ImagePullSecrets {
		if len(validation.IsDNS1123Subdomain(name)) > 0 {
			return cmdutil.FlagErrorf("--image-pull-secret %q is not the name of a Secret: use lower-case letters, digits, dashes and dots", name)
		}
	}
	if opts.anchorsFile != "" {
		anchors, err := textfile.Read(opts.anchorsFile)
		if err != nil {
			return fmt.Errorf("--trust-anchors: %w", err)
		}
		opts.settings.TrustAnchors = string(anchors)
	}
	docs, err := manifest.Read(ctx, opts.source, opts.IOStreams.In)
	if err != nil {
		return err
	}
	components, err := componentsOf(docs)
	if err != nil {
		return err
	}
	if opts.settings.Namespace == "" {
		opts.settings.Namespace = opts.findControlPlane(ctx)
	}
	injected := 0
	for _, d := range docs {
		for _, o := range d.Objects() {
			if !o.HasPod() {
				continue
			}
			settings := opts.settings
			settings.Components = components[namespaceOf(o)]
			done, err := opts.inject(o, settings)
			if err != nil {
				return err
			}
			if done {
				injected++
			}
		}
	}
	if injected > 0 && opts.settings.MTLS && opts.settings.TrustAnchors == "" {
		opts.say(cmdutil.Warning, "the sidecars have no root certificates, so they will not start: use --trust-anchors FILE, or --enable-mtls=false")
	}
	text, err := manifest.Join(docs)
	if err != nil {
		return err
	}
	_, err = opts.IOStreams.Out.Write(text)
	return err
}

// findTimeout limits the search for the control plane, because the command also works without a cluster.
const findTimeout = 10 * time.Second

// findControlPlane returns the namespace of the current cluster's control plane, or else the default one.
func (opts *injectOptions) findControlPlane(ctx context.Context) string {
	clusterGiven := opts.Kubeconfig != "" || opts.KubeContext != "" || opts.Environment != nil
	cluster, err := opts.Cluster()
	switch {
	case err != nil && !clusterGiven:
		return installation.DefaultNamespace
	case err != nil:
	case cluster.NeedsNoLogin() || clusterGiven || opts.anchorsFile != "":
		ctx, cancel := context.WithTimeout(kubernetes.WithWarnings(ctx, func(string) {}), findTimeout)
		defer cancel()
		var found string
		if found, err = cluster.FindControlPlane(ctx, cluster.Namespace(), "--namespace"); err == nil {
			opts.say(cmdutil.Info, fmt.Sprintf("Sidecars use the control plane in the namespace %s of %s", found, cluster))
			return found
		}
	default: // a login program may open a browser, which a look at a manifest must not do
		err = fmt.Errorf("%s is asked only with --trust-anchors, --context or --kubeconfig", cluster)
	}
	opts.say(cmdutil.Warning, fmt.Sprintf("Sidecars use the control plane in the namespace %s, unless you give another with --namespace: %v", installation.DefaultNamespace, err))
	return installation.DefaultNamespace
}

// inject adds the sidecar to the pods of one object if they should have one. It
// prints the reason and reports whether it added the sidecar.
func (opts *injectOptions) inject(o *manifest.Object, s inject.Settings) (done bool, err error) {
	pod, err := o.Pod()
	if err != nil {
		return false, err
	}
	result, err := inject.Pod(pod, s)
	for _, w := range result.Warnings {
		opts.say(cmdutil.Warning, fmt.Sprintf("%s: %s", o, w))
	}
	switch {
	case err != nil:
		return false, fmt.Errorf("%s: %w", o, err)
	case !result.Inject:
		opts.say(cmdutil.Info, fmt.Sprintf("%s stays unchanged: %s", o, result.Reason))
		return false, nil
	}
	if len(pod.Spec.ImagePullSecrets) == 0 && len(s.ImagePullSecrets) > 0 {
		opts.say(cmdutil.Info, fmt.Sprintf("%s no longer inherits the pull secrets of its service account: if it has any, add them with --image-pull-secret", o))
	}
	opts.say(cmdutil.Success, fmt.Sprintf("%s gets a sidecar: %s", o, result.Reason))
	return true, o.Patch(result.Patch)
}

// say prints a status line to standard error: standard output is for the manifest.
func (opts *injectOptions) say(kind cmdutil.Status, line string) {
	opts.Status.Line(opts.IOStreams.ErrOut, kind, line)
}

func namespaceOf(o *manifest.Object) string { return cmp.Or(o.Namespace(), "default") }

// componentsOf returns the Components in the manifests that run in a container of
// their own, by namespace.
func componentsOf(docs []*manifest.Document) (map[string][]inject.Component, error) {
	out := map[string][]inject.Component{}
	for _, d := range docs {
		for _, o := range d.Objects() {
			container := o.Annotations()[inject.Prefix+"component-container"]
			if o.Kind() != "Component" || container == "" {
				continue
			}
			var scoped struct {
				Scopes []string `json:"scopes"`
			}
			if err := o.Decode(&scoped); err != nil {
				return nil, err
			}
			out[namespaceOf(o)] = append(out[namespaceOf(o)], inject.Component{Name: o.Name(), Scopes: scoped.Scopes, Container: container})
		}
	}
	return out, nil
}
