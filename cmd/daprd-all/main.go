// Command daprd-all is the sidecar with every driver. The program daprd replaces itself by
// it if a component needs that.
package main

import (
	"context"
	"net/http"
	"os"
	_ "time/tzdata" // the image and Windows have no time zones

	_ "github.com/hyperdapr/dapr/pkg/drivers/all"
	"github.com/hyperdapr/dapr/pkg/sidecar"
)

func main() {
	// Many drivers, middleware and the exporter for Zipkin use or copy this transport.
	sidecar.NoticeSilence(http.DefaultTransport.(*http.Transport))
	err := sidecar.Main(sidecar.OwnProcess(context.Background()), os.Args[1:], os.LookupEnv, os.Stdin, os.Stdout, os.Stderr)
	os.Exit(sidecar.ExitCode(err))
}
