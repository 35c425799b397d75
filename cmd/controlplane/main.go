// Command controlplane runs one service of the control plane: placement, the scheduler,
// sentry, the injector or the operator. The first argument names the service, or the
// name of the program itself does.
package main

import (
	"context"
	"os"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
)

func main() {
	if os.Getenv(localservice.DetachEnv) != "" {
		os.Exit(service.ExitCode(detach()))
	}
	err := run(context.Background(), os.Args, os.LookupEnv, os.Stdout, os.Stderr)
	os.Exit(service.ExitCode(err))
}
