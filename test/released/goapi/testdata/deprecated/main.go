// Command deprecated uses the deprecated names as a program for 0c7786f does. Its argument is a kubeconfig.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"runtime"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil/kube"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/cli/kubernetes"
	"github.com/hyperdapr/dapr/pkg/system/filepages"
	"github.com/hyperdapr/dapr/pkg/system/processors"
)

func main() {
	filepages.ReleaseAfter(context.Background(), time.Millisecond, slog.Default())
	fmt.Println("release:", filepages.Release())

	stop := processors.Adapt(processors.Measure)
	var before processors.Usage = processors.Measure()
	grown := false
	for end := time.Now().Add(time.Minute); !grown && time.Now().Before(end); runtime.GC() {
		now := processors.Measure()
		grown = now.CPU > before.CPU && now.Work > before.Work
	}
	stop()
	fmt.Println("usage grows:", grown)

	f := cmdutil.NewFactory(nil, &iostreams.IOStreams{Out: os.Stdout, ErrOut: os.Stderr})
	f.Kubeconfig = os.Args[1]
	client, err := f.Cluster() // sends no request
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("cluster:", client.Config().Host)

	f.Cluster = func() (*kubernetes.Client, error) { return nil, errors.New("replaced") }
	_, err = kube.Connect(f)
	fmt.Println("commands get:", err)
}
