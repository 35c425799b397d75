package spelling_test

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

func parse(args ...string) (id string, json bool, err error) {
	flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&id, "id", "default", "")
	flags.BoolVar(&json, "json", false, "")
	_, err = spelling.ParseFlags(flags, args)
	return id, json, err
}

func TestParse(t *testing.T) {
	for _, c := range []struct {
		args []string
		id   string
		json bool
	}{
		{[]string{"-id", "a", "-json"}, "a", true},
		{[]string{"-json", "-id=a"}, "a", true},
		{[]string{"-id", "", "--json"}, "", true},
		{[]string{"--id", "-json"}, "-json", false},
		{[]string{"-id", "-10", "-json=true"}, "-10", true},
		{[]string{"-id=a", "--", "-json"}, "a", false},
	} {
		id, json, err := parse(c.args...)
		require.NoError(t, err, c.args)
		require.Equal(t, c.id, id, c.args)
		require.Equal(t, c.json, json, c.args)
	}
	for _, help := range []string{"-h", "-help"} {
		_, _, err := parse(help)
		require.ErrorIs(t, err, pflag.ErrHelp)
	}
}

func FuzzParse(f *testing.F) {
	f.Add("-json", "-id -x")
	f.Fuzz(func(t *testing.T, value, other string) {
		_, _, _ = parse(strings.Fields(other)...)
		id, json, err := parse("-id", value, "-json")
		require.NoError(t, err)
		require.Equal(t, value, id)
		require.True(t, json)
	})
}

func TestDurationsTakeDays(t *testing.T) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	ttl, name := flags.Duration("ttl", 0, ""), flags.String("name", "", "")
	_, err := spelling.ParseFlags(flags, []string{"-ttl", "2d", "--name=2d"})
	require.NoError(t, err)
	require.Equal(t, "48h0m0s 2d", ttl.String()+" "+*name)
	_, err = spelling.ParseFlags(flags, []string{"--ttl=soon"})
	require.ErrorContains(t, err, `invalid argument "soon" for "--ttl"`)
}

func TestStrayArguments(t *testing.T) {
	for args, want := range map[string]string{
		"-json false -id a":         `the argument "false" is ignored, and --json is true: a switch takes its value after an equals sign, as in --json=false`,
		"--json=false yes -id a":    `the argument "yes" is ignored, and --json is false`,
		"-id a b":                   `the argument "b" is ignored, and --id is "a"`,
		"-id=a password=hunter2":    `the argument "password=***" is ignored, and --id is "a"`,
		"./daprd -id a":             `the argument "./daprd" is ignored, because it belongs to no flag`,
		"-id a -- -json":            `the argument "-json" is ignored, because it belongs to no flag`,
		"-password two words -id a": "an argument after the value of --password is ignored: if it is a part of that value, put quotes around both",
	} {
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		id := flags.String("id", "", "")
		flags.Bool("json", false, "")
		flags.String("password", "", "")
		warnings, err := spelling.ParseFlags(flags, strings.Fields(args))
		require.NoError(t, err, args)
		require.Equal(t, []string{want}, warnings, args)
		require.Equal(t, "a", *id, args)
	}
}

func TestListsOfSeveralLines(t *testing.T) {
	for _, text := range []string{"a,b,c", "a\nb\nc\n", "a,b\r\nc", "\n  a,\n\n  b,\n  c\n"} {
		require.Equal(t, []string{"a", "b", "c"}, spelling.List(text), "%q", text)
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		list, pairs := flags.StringSlice("list", nil, ""), flags.StringToString("pairs", nil, "")
		_, err := spelling.ParseFlags(flags, []string{"-list", text, "-list", "d", "-pairs", "a=1\nb=2\n"})
		require.NoError(t, err)
		require.Equal(t, []string{"a", "b", "c", "d"}, *list, "%q", text)
		require.Equal(t, map[string]string{"a": "1", "b": "2"}, *pairs)
	}
}

func FuzzList(f *testing.F) {
	f.Add("a, b\r\n,c\n")
	f.Fuzz(func(t *testing.T, text string) {
		items := spelling.List(text)
		require.Equal(t, items, spelling.List(strings.Join(items, "\n")))
		require.Equal(t, items, spelling.List(strings.ReplaceAll(text, "\n", ",")))
	})
}
