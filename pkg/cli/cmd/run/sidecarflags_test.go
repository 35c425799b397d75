package run

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cmd/annotate"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
)

// samples differ from all defaults.
var samples = map[sidecaroption.Kind]string{
	sidecaroption.Switch: "true", sidecaroption.Number: "17", sidecaroption.Count: "17", sidecaroption.Size: "17Mi",
	sidecaroption.Duration: "17s", sidecaroption.Text: "sample", sidecaroption.List: "a,b",
}

func TestAnOptionReachesEachOfItsPlaces(t *testing.T) {
	for _, o := range sidecaroption.In(sidecaroption.Everywhere) {
		value := samples[o.Kind]
		flag := "--" + o.Flag + "=" + value
		annotation := inject.Prefix + o.Annotation()
		in := func(place sidecaroption.Places, name string, test func(*testing.T)) {
			if o.In&place != 0 {
				t.Run(o.Flag+"/"+name, test)
			}
		}
		requireArrives := func(t *testing.T, args []string) {
			t.Helper()
			require.Equal(t, parsedByDaprd(t, o, flag), parsedByDaprd(t, o, args...), "arguments: %q", args)
		}

		in(sidecaroption.Everywhere, "daprd", func(t *testing.T) {
			t.Helper()
			require.NotEqual(t, parsedByDaprd(t, o), parsedByDaprd(t, o, flag))
			require.Contains(t, reference(t, "daprd"), "| `--"+o.Flag+"` |")
		})
		in(sidecaroption.Run, "dapr run", func(t *testing.T) {
			t.Helper()
			got, err := parse(t, flag)
			require.NoError(t, err)
			requireArrives(t, got.run.Sidecar.Args())
			_, err = parse(t, "--join -a shop "+flag)
			require.ErrorContains(t, err, "--"+o.Flag+" does not work with --join")
		})
		in(sidecaroption.RunFile, "run file", func(t *testing.T) {
			t.Helper()
			field := sidecaroption.Field(o.Flag)
			text := fmt.Sprintf("version: 1\ncommon:\n  %s: %s\napps:\n- appDirPath: .\n", field, value)
			path := filepath.Join(t.TempDir(), "dapr.yaml")
			require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
			file, err := runfile.Source{Path: path}.Read(nil)
			require.NoError(t, err)
			requireArrives(t, file.Apps[0].Sidecar.Args())
			require.Equal(t, value, file.Apps[0].Annotations("")[annotation], "a deployment would lose the field")
			require.Contains(t, reference(t, "self-hosted"), "`"+field+"`")
		})
		in(sidecaroption.Pod, "pod and Compose", func(t *testing.T) {
			t.Helper()
			annotations := map[string]string{annotation: value}
			if o.Needs != "" {
				annotations[inject.Prefix+o.Needs] = "true"
			}
			requireArrives(t, inject.Flags(annotations))
			a, _ := inject.Lookup(o.Annotation())
			require.Equal(t, o.In&sidecaroption.Compose == 0, a.NeedsCluster)
			require.Contains(t, reference(t, "annotations"), "| `"+annotation+"` |")
		})
		in(sidecaroption.Annotate, "dapr annotate", func(t *testing.T) {
			t.Helper()
			streams, stdin, stdout, _ := iostreams.Test()
			fmt.Fprint(stdin, "kind: Pod\nmetadata:\n  name: shop\n")
			cmd := annotate.NewCmdAnnotate(cmdutil.NewFactory(nil, streams))
			cmd.SetArgs([]string{"-k", "--" + o.Annotation() + "=" + value, "-"})
			require.NoError(t, cmd.ExecuteContext(t.Context()))
			require.Contains(t, strings.ReplaceAll(stdout.String(), `"`, ""), annotation+": "+value)
		})
	}
}

// parsedByDaprd returns the value that an option has after these arguments.
func parsedByDaprd(t *testing.T, o sidecaroption.Option, args ...string) string {
	t.Helper()
	flags := pflag.NewFlagSet("daprd", pflag.ContinueOnError)
	new(sidecaroption.Values).Define(flags)
	require.NoError(t, flags.Parse(args))
	return flags.Lookup(o.Flag).Value.String()
}

func reference(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile("../../../../docs/reference/" + page + ".md")
	require.NoError(t, err)
	return string(text)
}
