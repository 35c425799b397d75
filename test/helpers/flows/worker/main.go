// Command worker runs the workflow of package flows for the sidecar at an address, until it is killed.
package main

import (
	"context"
	"log"
	"os"

	"github.com/hyperdapr/dapr/test/helpers/flows"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("use: worker HOST:PORT")
	}
	log.Fatal(flows.Work(context.Background(), os.Args[1], log.Writer()))
}
