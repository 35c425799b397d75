// Command dapr is the developer's CLI.
package main

import (
	"context"
	"log/slog"
	"os"
	_ "time/tzdata" // small images and Windows have no time zones

	"github.com/hyperdapr/dapr/pkg/cli/cmd/root"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/system/signals"
)

func main() {
	if code, ran := runAsInit(); ran {
		os.Exit(code)
	}
	// Parts of Helm's library log here, whatever logger they are given.
	slog.SetDefault(slog.New(slog.DiscardHandler))
	streams := iostreams.System(os.Stdin, os.Stdout, os.Stderr, os.LookupEnv)
	os.Exit(root.Main(context.Background(), os.Args[1:], os.Environ(), streams, signals.Ends()))
}
