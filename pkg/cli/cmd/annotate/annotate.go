// Package annotate implements "dapr annotate".
package annotate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/manifest"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// setting is a flag that becomes an annotation. Package inject describes the annotations.
type setting struct {
	flag, shorthand, annotation string
	value                       any // the default: string, int or bool. With -1, the annotation is not written.
}

var settings = withOptions([]setting{
	{"app-id", "a", "app-id", ""},
	{"app-port", "p", "app-port", -1},
	{"app-protocol", "", "app-protocol", ""},
	{"app-token-secret", "", "app-token-secret", ""},
	{"api-token-secret", "", "api-token-secret", ""},
	{"config", "c", "config", ""},
	{"log-level", "", "log-level", ""},
	{"enable-profile", "", "enable-profiling", false},
	{"enable-metrics", "", "enable-metrics", false},
	{"metrics-port", "", "metrics-port", -1},
	{"enable-debug", "", "enable-debug", false},
	{"listen-addresses", "", "sidecar-listen-addresses", ""},
	{"max-body-size", "", "max-body-size", defaults.MaxBodySizeText()},
	{"read-buffer-size", "", "read-buffer-size", "4Ki"},
	{"http-stream-request-body", "", "http-stream-request-body", false},
	{"graceful-shutdown-seconds", "", "graceful-shutdown-seconds", -1},
	{"placement-host-address", "", "placement-host-address", ""},
	{"unix-domain-socket-path", "", "unix-domain-socket-path", ""},
	{"dapr-image", "", "sidecar-image", ""},
	{"env", "", "env", ""},
	{"volume-mounts", "", "volume-mounts", ""},
	{"volume-mounts-rw", "", "volume-mounts-rw", ""},
	{"cpu-request", "", "sidecar-cpu-request", ""},
	{"cpu-limit", "", "sidecar-cpu-limit", ""},
	{"memory-request", "", "sidecar-memory-request", ""},
	{"memory-limit", "", "sidecar-memory-limit", ""},
	{"liveness-probe-delay", "", "sidecar-liveness-probe-delay-seconds", -1},
	{"liveness-probe-timeout", "", "sidecar-liveness-probe-timeout-seconds", -1},
	{"liveness-probe-period", "", "sidecar-liveness-probe-period-seconds", -1},
	{"liveness-probe-threshold", "", "sidecar-liveness-probe-threshold", -1},
	{"readiness-probe-delay", "", "sidecar-readiness-probe-delay-seconds", -1},
	{"readiness-probe-timeout", "", "sidecar-readiness-probe-timeout-seconds", -1},
	{"readiness-probe-period", "", "sidecar-readiness-probe-period-seconds", -1},
	{"readiness-probe-threshold", "", "sidecar-readiness-probe-threshold", -1},
})

// withOptions adds the flags that package sidecaroption defines.
func withOptions(all []setting) []setting {
	for _, o := range sidecaroption.In(sidecaroption.Annotate) {
		s := setting{flag: o.Annotation(), annotation: o.Annotation(), value: ""}
		switch o.Kind {
		case sidecaroption.Switch:
			s.value = false
		case sidecaroption.Number, sidecaroption.Count:
			s.value = -1
		}
		all = append(all, s)
	}
	return all
}

type annotateOptions struct {
	*cmdutil.Factory

	source      string
	resource    string
	namespace   string
	annotations map[string]string // keys have no "dapr.io/"
}

// NewCmdAnnotate returns the command "dapr annotate".
func NewCmdAnnotate(f *cmdutil.Factory) *cobra.Command {
	opts := &annotateOptions{Factory: f}
	var kubernetes bool
	cmd := &cobra.Command{
		Use:   "annotate [flags] FILE|DIR|URL|-",
		Short: "Add sidecar annotations to a Kubernetes manifest",
		Long: `Read a Kubernetes manifest, add the annotations that request a sidecar for an
app's pods, and print the manifest. Only one object is annotated: the one that
--resource names, else the first that creates pods. An app without --app-id gets
the ID NAMESPACE-KIND-NAME.`,
		Example: `  # Annotate the first object that creates pods, and apply the result
  dapr annotate -k --app-id nodeapp --app-port 3000 node.yaml | kubectl apply -f -

  # Annotate the Deployment nodeapp in a directory of manifests
  dapr annotate -k -r nodeapp -n default --app-id nodeapp ./deploy

  # Annotate a Deployment from the cluster
  kubectl get deployment nodeapp -o yaml | dapr annotate -k --app-id nodeapp -`,
		Args: cmdutil.ManifestArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			if !kubernetes {
				return cmdutil.FlagErrorf("--kubernetes (-k) is required: annotations exist only in Kubernetes")
			}
			if opts.namespace != "" && opts.resource == "" {
				return cmdutil.FlagErrorf("--namespace %s needs --resource, the name of an object in that namespace", opts.namespace)
			}
			opts.source = args[0]
			var err error
			if opts.annotations, err = annotations(cmd.Flags()); err != nil {
				return err
			}
			return annotateRun(cmd.Context(), opts)
		},
	}
	flags := cmd.Flags()
	flags.BoolVarP(&kubernetes, "kubernetes", "k", false, "Annotate a manifest for Kubernetes (required)")
	flags.StringVarP(&opts.resource, "resource", "r", "", "Name of the object to annotate (default: the first that creates pods)")
	flags.StringVarP(&opts.namespace, "namespace", "n", "", "Namespace of the object to annotate; needs --resource")
	for _, s := range settings {
		usage := about(s.annotation)
		switch value := s.value.(type) {
		case string:
			flags.StringP(s.flag, s.shorthand, value, usage)
		case int:
			flags.IntP(s.flag, s.shorthand, value, usage)
		case bool:
			flags.BoolP(s.flag, s.shorthand, value, usage)
		}
	}
	// In all other commands the flag concerns the CLI's own output.
	cmdutil.CommandLineOnly(flags, "log-as-json")
	return cmd
}

// about returns the help text of an annotation's flag. It has no back quotes, in
// which pflag expects the name of the flag's type.
func about(annotation string) string {
	a, _ := inject.Lookup(annotation)
	return strings.ReplaceAll(strings.ToUpper(a.About[:1])+a.About[1:], "`", "")
}

// annotations returns the annotations for the given flags. The two sizes are always
// included, as users of "dapr annotate" expect.
func annotations(flags *pflag.FlagSet) (map[string]string, error) {
	out := map[string]string{"enabled": "true"}
	for _, s := range settings {
		flag := flags.Lookup(s.flag)
		value := flag.Value.String()
		switch {
		case s.flag == "max-body-size" || s.flag == "read-buffer-size":
			n, err := quantity.Parse(value)
			if err != nil {
				return nil, cmdutil.FlagErrorf("invalid value for --%s: %w", s.flag, err)
			}
			value = strconv.FormatInt(n, 10)
		case !flag.Changed || value == "" || (s.value == -1 && value == "-1"):
			continue
		}
		a, _ := inject.Lookup(s.annotation)
		if err := a.Check(value); err != nil {
			if wrong := (*inject.AppIDError)(nil); errors.As(err, &wrong) {
				return nil, cmdutil.FlagErrorf("--app-id %q %s", wrong.ID, wrong.Fix)
			}
			return nil, cmdutil.FlagErrorf("invalid value %q for --%s: %w", value, s.flag, err)
		}
		out[s.annotation] = value
	}
	return out, nil
}

func annotateRun(ctx context.Context, opts *annotateOptions) error {
	docs, err := manifest.Read(ctx, opts.source, opts.IOStreams.In)
	if err != nil {
		return err
	}
	object, err := find(docs, opts)
	if err != nil {
		return err
	}
	pod, err := object.Pod()
	if err != nil {
		return err
	}
	if opts.annotations["app-id"] == "" && inject.AppID(pod.Annotations) == "" {
		id := strings.ToLower(fmt.Sprintf("%s-%s-%s", cmp.Or(object.Namespace(), "default"), object.Kind(), object.Name()))
		if err := inject.CheckAppID(id); err != nil {
			return fmt.Errorf("the name of %s cannot be made into an app id; choose one with --app-id: %w", object, err)
		}
		opts.annotations["app-id"] = id
	}
	all := map[string]string{}
	for key, value := range pod.Annotations {
		all[key] = value
	}
	for _, a := range inject.Annotations() {
		value, given := opts.annotations[a.Name]
		if !given {
			continue
		}
		all[inject.Prefix+a.Name] = value
		if err := object.Annotate(inject.Prefix+a.Name, value); err != nil {
			return err
		}
	}
	_, warnings := inject.Read(all)
	for _, w := range warnings {
		opts.Status.Line(opts.IOStreams.ErrOut, cmdutil.Warning, fmt.Sprintf("%s: %s", object, w))
	}
	text, err := manifest.Join(docs)
	if err != nil {
		return err
	}
	_, err = opts.IOStreams.Out.Write(text)
	return err
}

// find returns the object to annotate.
func find(docs []*manifest.Document, opts *annotateOptions) (*manifest.Object, error) {
	var others []string
	for _, d := range docs {
		for _, o := range d.Objects() {
			switch {
			case !o.HasPod():
			case opts.resource == "":
				return o, nil
			case o.Name() == opts.resource && (opts.namespace == "" || cmp.Or(o.Namespace(), "default") == opts.namespace):
				return o, nil
			default:
				others = append(others, o.String())
			}
		}
	}
	if len(others) == 0 {
		return nil, fmt.Errorf("nothing to annotate: the manifest has no %s", strings.Join(manifest.PodKinds(), ", "))
	}
	return nil, fmt.Errorf("the manifest has no object %q%s; it has %s", opts.resource, in(opts.namespace), strings.Join(others, ", "))
}

func in(namespace string) string {
	if namespace == "" {
		return ""
	}
	return fmt.Sprintf(" in namespace %q", namespace)
}
