package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/controlplane/backup"
	"github.com/hyperdapr/dapr/pkg/controlplane/injector"
	"github.com/hyperdapr/dapr/pkg/controlplane/local"
	"github.com/hyperdapr/dapr/pkg/controlplane/local/traces"
	"github.com/hyperdapr/dapr/pkg/controlplane/operator"
	"github.com/hyperdapr/dapr/pkg/controlplane/placement"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/schedulerservice"
	"github.com/hyperdapr/dapr/pkg/controlplane/sentry"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/system/version"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

const usage = `Usage: controlplane ROLE [flags]

The roles are %s.
"controlplane ROLE --help" lists the flags of one.
`

// roles lists the services of the control plane.
var roles = []struct {
	name string
	main func(ctx context.Context, args []string, env service.LookupEnv, stdout, stderr io.Writer) error
}{
	{"operator", operator.Main},
	{"injector", injector.Main},
	{"sentry", sentry.Main},
	{"placement", placement.Main},
	{"scheduler", schedulerservice.Main},
	{"local", local.Main},
	{"relay", relayRole},
	{"traces", traces.Main},
	{"backup", backupMain},
}

// backupMain adds the standard input, on which a restore gets its backup.
func backupMain(ctx context.Context, args []string, env service.LookupEnv, stdout, stderr io.Writer) error {
	return backup.ProjectMain(ctx, args, env, os.Stdin, stdout, stderr)
}

// run starts the service that the name of the program or the first argument
// names. It has already printed the error that it returns.
func run(ctx context.Context, args []string, env service.LookupEnv, stdout, stderr io.Writer) error {
	var names []string
	for _, r := range roles {
		names = append(names, r.name)
	}
	fail := func(format string, values ...any) error {
		err := service.Usagef(format, values...)
		fmt.Fprintln(stderr, "controlplane:", err)
		return err
	}

	name := strings.TrimSuffix(filepath.Base(args[0]), ".exe")
	rest := args[1:]
	if !slices.Contains(names, name) {
		if len(rest) == 0 {
			return fail("no role given: use one of %s", strings.Join(names, ", "))
		}
		name, rest = rest[0], rest[1:]
	}
	i := slices.Index(names, name)
	switch {
	case name == "--version":
		_, err := fmt.Fprintln(stdout, version.Version())
		return err
	case name == "--help" || name == "-h":
		_, err := fmt.Fprintf(stdout, usage, strings.Join(names, ", "))
		return err
	case i >= 0:
		return roles[i].main(ctx, rest, env, stdout, stderr)
	}
	if n := nearest.Name(name, names); n != "" {
		return fail("unknown role %q; did you mean %s?", name, n)
	}
	return fail("unknown role %q: use one of %s", name, strings.Join(names, ", "))
}
