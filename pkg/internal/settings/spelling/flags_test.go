package spelling_test

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/internal/settings/spelling"
)

func parse(args ...string) (id string, json bool, err error) {
	flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&id, "id", "default", "")
	flags.BoolVar(&json, "json", false, "")
	err = spelling.ParseFlags(flags, args)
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
	require.NoError(t, spelling.ParseFlags(flags, []string{"-ttl", "2d", "--name=2d"}))
	require.Equal(t, "48h0m0s 2d", ttl.String()+" "+*name)
	require.ErrorContains(t, spelling.ParseFlags(flags, []string{"--ttl=soon"}), `invalid argument "soon" for "--ttl"`)
}
