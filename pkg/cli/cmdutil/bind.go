package cmdutil

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cast"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/spf13/viper"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// reserved are variables that "dapr run" sets for apps. They do not set flags: a
// dapr that an app starts must not use the app's ports.
var reserved = []string{
	"DAPR_API_TOKEN",
	"DAPR_GRPC_ENDPOINT",
	"DAPR_GRPC_PORT",
	"DAPR_HTTP_ENDPOINT",
	"DAPR_HTTP_PORT",
	"DAPR_METRICS_PORT",
}

// EnvName returns the environment variable that sets a flag, or "" if there is none.
func EnvName(f *pflag.Flag) string {
	name := "DAPR_" + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
	if !isConfigurable(f) || slices.Contains(reserved, name) {
		return ""
	}
	return name
}

// commandLineOnly is the annotation of flags that CommandLineOnly marks.
const commandLineOnly = "command-line-only"

// CommandLineOnly makes a flag ignore the environment and the configuration file.
// Use it when other commands have a flag of the same name with another meaning.
func CommandLineOnly(flags *pflag.FlagSet, name string) {
	_ = flags.SetAnnotation(name, commandLineOnly, nil) // fails for a flag that is not defined
}

// notTyped is the annotation of flags that the command line does not give.
const notTyped = "not-typed"

// MachineNamespace returns the flag --namespace of a command that acts on one app of this machine. From the
// environment or the configuration file, it excludes no other namespace, because it may be meant for a cluster.
func MachineNamespace(cmd *cobra.Command) sidecarapi.Namespace {
	f := cmd.Flags().Lookup("namespace")
	_, inProject := f.Annotations[ofProject]
	return sidecarapi.Namespace{Name: f.Value.String(), Only: Typed(f) || inProject}
}

// ofProject is the annotation of the flag that SetProjectNamespace has set.
const ofProject = "of-project"

// SetProjectNamespace sets the flag --namespace to that of a project. MachineNamespace then excludes the others, in which
// another project may have apps with the same IDs.
func SetProjectNamespace(cmd *cobra.Command, namespace string) {
	_ = cmd.Flags().Lookup("namespace").Value.Set(namespace)   // The flag takes any text.
	_ = cmd.Flags().SetAnnotation("namespace", ofProject, nil) // It fails only for a flag that is not defined.
}

// SetAsTyped sets a flag as if the command line gave it. The flag must exist, and accept the value.
func SetAsTyped(cmd *cobra.Command, name, value string) {
	_ = cmd.Flags().Set(name, value)
	delete(cmd.Flags().Lookup(name).Annotations, notTyped)
}

// Typed reports whether the command line gives a flag, rather than the environment or the configuration file.
func Typed(f *pflag.Flag) bool {
	_, bound := f.Annotations[notTyped]
	return f.Changed && !bound
}

// isConfigurable reports whether the environment and the configuration file can set
// a flag.
func isConfigurable(f *pflag.Flag) bool {
	_, only := f.Annotations[commandLineOnly]
	return !only && f.Name != "help" && f.Name != "version"
}

// BindFlags sets the flags that the command line does not give: from the
// environment, else from the configuration file at configPath. Flags set this way
// count as given. Empty variables are ignored. The file has flag names with their
// values, either for all commands or below the name of one command:
//
//	log-as-json: true
//	run:
//	  log-level: debug
//	  resources-path: [./components]
func BindFlags(cmd *cobra.Command, env Env, configPath func() (string, error)) error {
	if err := bindEnv(cmd, env); err != nil {
		return err
	}
	// The path depends on --runtime-path, which the environment may have set.
	path, err := configPath()
	if err != nil {
		return nil //nolint:nilerr // a command that needs the runtime directory reports it
	}
	config, err := readConfig(cmd, path)
	if config == nil || err != nil {
		return err
	}
	return bindConfig(cmd, config, path)
}

func bindEnv(cmd *cobra.Command, env Env) error {
	return eachUnset(cmd, func(f *pflag.Flag) error {
		name := EnvName(f)
		value := env.Get(name)
		if name == "" || value == "" {
			return nil
		}
		if err := cmd.Flags().Set(f.Name, value); err != nil {
			return FlagErrorf("environment variable %s: %w", name, ValueError(err))
		}
		return nil
	})
}

func bindConfig(cmd *cobra.Command, config *viper.Viper, path string) error {
	// "dapr mtls export" reads mtls.export.out, mtls.out and out, in this order.
	names := strings.Fields(cmd.CommandPath())[1:]
	return eachUnset(cmd, func(f *pflag.Flag) error {
		for n := len(names); n >= 0; n-- {
			key := strings.Join(append(slices.Clone(names[:n]), f.Name), ".")
			value := config.Get(key)
			if _, isSection := value.(map[string]any); isSection || value == nil {
				continue
			}
			if err := setFlag(cmd.Flags(), f, value); err != nil {
				return FlagErrorf("%s: %s: %w", path, key, ValueError(err))
			}
			return nil
		}
		return nil
	})
}

func setFlag(flags *pflag.FlagSet, f *pflag.Flag, value any) error {
	list, isList := value.([]any)
	slice, takesList := f.Value.(pflag.SliceValue)
	if isList && takesList {
		if err := slice.Replace(cast.ToStringSlice(list)); err != nil {
			return err
		}
		f.Changed = true
		return nil
	}
	s, err := cast.ToStringE(value)
	if err != nil {
		return fmt.Errorf("--%s does not take a list or a section", f.Name)
	}
	return flags.Set(f.Name, s)
}

func eachUnset(cmd *cobra.Command, do func(*pflag.Flag) error) error {
	var errs []error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Changed && isConfigurable(f) {
			errs = append(errs, do(f), cmd.Flags().SetAnnotation(f.Name, notTyped, nil))
		}
	})
	return errors.Join(errs...)
}

// readConfig returns nil when there is no file. It prints a warning for each key that it ignores.
func readConfig(cmd *cobra.Command, path string) (*viper.Viper, error) {
	text, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // no file is no error
	} else if err != nil {
		return nil, err
	}
	config := viper.New()
	config.SetConfigType("yaml")
	if err := config.ReadConfig(bytes.NewReader(text)); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	warn := func(text string) { cmd.PrintErrln(printable.Line("Warning: " + path + ": " + text)) }
	if err := checkKeys(cmd.Root(), config.AllSettings(), nil, warn); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return config, nil
}

// guarded are the flags whose loss would send a command to another cluster or namespace, or would drop a
// restriction or an encryption.
var guarded = strings.Fields(`app-ssl context enable-mtls kubeconfig kubernetes namespace read-only sidecars unix-domain-socket`)

// checkKeys reports the keys that are neither a flag nor a command. They are errors only if a guarded flag would get lost.
func checkKeys(cmd *cobra.Command, settings map[string]any, at []string, warn func(string)) error {
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		where := append(slices.Clone(at), key)
		section, isSection := settings[key].(map[string]any)
		sub := findCommand(cmd, key)
		switch {
		case isSection && sub != nil:
			errs = append(errs, checkKeys(sub, section, where, warn))
		case key == "runtime-path":
			errs = append(errs, fmt.Errorf("%s: this file is in the runtime directory, so it cannot choose that directory; use DAPR_RUNTIME_PATH", strings.Join(where, ".")))
		case isSection || !slices.Contains(flagNames(cmd), key):
			text := strings.Join(where, ".") + ": no flag or command has this name" + didYouMean(cmd, key)
			if holdsGuarded(key, settings[key]) {
				errs = append(errs, errors.New(text))
			} else {
				warn(text)
			}
		}
	}
	return errors.Join(errs...)
}

// holdsGuarded reports whether a key, or one in its section, is a guarded flag or a typo of one.
func holdsGuarded(key string, value any) bool {
	section, _ := value.(map[string]any)
	for inner, value := range section {
		if holdsGuarded(inner, value) {
			return true
		}
	}
	return slices.ContainsFunc(guarded, func(flag string) bool { return nearest.IsTypo(key, flag) })
}

func didYouMean(cmd *cobra.Command, key string) string {
	known := flagNames(cmd)
	for _, sub := range cmd.Commands() {
		known = append(known, sub.Name())
	}
	near := nearest.Name(key, known)
	if near == "" || near == key {
		return ""
	}
	return fmt.Sprintf("; did you mean %q?", near)
}

// flagNames lists the flags of a command, including those that it inherits, and of
// all its subcommands.
func flagNames(cmd *cobra.Command) []string {
	var names []string
	add := func(f *pflag.Flag) {
		if isConfigurable(f) {
			names = append(names, f.Name)
		}
	}
	cmd.LocalFlags().VisitAll(add)
	cmd.InheritedFlags().VisitAll(add)
	for _, sub := range cmd.Commands() {
		names = append(names, flagNames(sub)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func findCommand(cmd *cobra.Command, name string) *cobra.Command {
	i := slices.IndexFunc(cmd.Commands(), func(c *cobra.Command) bool { return c.Name() == name })
	if i < 0 {
		return nil
	}
	return cmd.Commands()[i]
}
