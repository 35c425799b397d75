// Package dashboard implements "dapr dashboard".
package dashboard

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/dashboard"
	"github.com/hyperdapr/dapr/pkg/cli/flags/sourceflags"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

type options struct {
	*cmdutil.Factory

	namespace      string
	namespaceGiven bool

	address   string
	port      int
	portGiven bool

	allowChanges, readOnly, noBrowser, kept, version bool
}

// NewCmdDashboard returns the command "dapr dashboard".
func NewCmdDashboard(f *cmdutil.Factory) *cobra.Command {
	opts := &options{Factory: f}
	cmd := &cobra.Command{
		Use:   "dashboard",
		Short: "Monitor and manage apps in a browser",
		Long: `Serve a page that shows the apps on this machine, with their traffic, logs, traces,
events, state, actors, jobs and workflows. It runs until Ctrl-C is pressed. In a terminal,
the command opens the page in a browser. The printed address has a token, without which
nobody can use the page.

With --kubernetes, show a cluster with the permissions of your kubeconfig. Nothing is
installed there. That page is read-only, unless --allow-changes is given.

With --sidecars, show the sidecars at those addresses, without traffic, logs and traces.
That page is read-only in the same way.

Calls to the sidecars carry the API token in DAPR_API_TOKEN.`,
		Example: `  dapr dashboard
  dapr dashboard --port 9999

  # Show a namespace of the current Kubernetes cluster
  dapr dashboard --kubernetes --namespace shop

  # Show the data of stopped apps in another runtime directory
  dapr dashboard --kept --runtime-path /tmp/run`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if opts.version {
				_, err := fmt.Fprintln(f.IOStreams.Out, version.Version())
				return err
			}
			opts.portGiven = cmd.Flags().Changed("port")
			opts.namespaceGiven = cmd.Flags().Changed("namespace")
			if err := opts.validate(); err != nil {
				return err
			}
			return dashboardRun(cmd.Context(), opts)
		},
	}
	flags := cmd.Flags()
	flags.StringVarP(&opts.address, "address", "a", "localhost", "Address to listen on: localhost or an IP address")
	flags.IntVarP(&opts.port, "port", "p", 8080, "Port to listen on; 0 chooses a free port, as does the default if it is in use")
	cmdutil.KubernetesFlag(flags, f, "Show the current Kubernetes cluster")
	flags.StringVarP(&opts.namespace, "namespace", "n", "default", "Namespace of the apps that the page shows first")
	cmdutil.SchedulerFlag(flags, f)
	flags.BoolVar(&opts.allowChanges, "allow-changes", false, "With -k or --sidecars: allow the actions that change apps or their data")
	flags.BoolVar(&opts.readOnly, "read-only", false, "Reject the actions that change apps or their data")
	flags.BoolVar(&opts.kept, "kept", false, "Also show the stored data of stopped apps, by starting a sidecar for each")
	flags.BoolVar(&opts.noBrowser, "no-browser", false, "Only print the address")
	flags.BoolVarP(&opts.version, "version", "v", false, "Print the version of the dashboard")
	for _, name := range []string{"address", "port", "allow-changes"} { // a variable for something else must not open the page to others
		cmdutil.CommandLineOnly(flags, name)
	}
	cmdutil.ClusterFlags(cmd, f)
	return cmd
}

func (opts *options) validate() error {
	_, err := netip.ParseAddr(opts.address)
	switch {
	case err != nil && opts.address != "localhost":
		return cmdutil.FlagErrorf("--address %q: use localhost or an IP address", opts.address)
	case opts.port < 0 || opts.port > 65535:
		return cmdutil.FlagErrorf("--port %d: use a number from 0 to 65535", opts.port)
	case opts.kept && opts.Kubernetes:
		return cmdutil.FlagErrorf("--kept opens a runtime directory; leave out --kubernetes")
	case opts.readOnly && opts.allowChanges:
		return cmdutil.FlagErrorf("give --read-only or --allow-changes, not both")
	}
	return nil
}

func dashboardRun(ctx context.Context, opts *options) error {
	src, err := sourceflags.Monitored(ctx, opts.Factory, opts.namespace, opts.namespaceGiven)
	if err != nil {
		return err
	}
	listener, err := opts.listen()
	if err != nil {
		return err
	}
	defer listener.Close()
	if opts.kept {
		stop, err := opts.startKept(ctx, src)
		if err != nil {
			return err
		}
		defer stop()
	}
	readOnly := opts.readOnly || !src.OnMachine() && !opts.allowChanges
	server := dashboard.New(src, dashboard.Options{ReadOnly: readOnly})

	// The name localhost may lead a browser to ::1, where another program can have the same port.
	host := listener.Addr().(*net.TCPAddr).IP
	if !host.IsLoopback() {
		opts.Status.Warning("Other machines can reach the dashboard at %s, and its traffic is not encrypted. A tunnel such as \"ssh -L\" is safer.", opts.address)
	}
	if host.IsUnspecified() {
		host = net.IPv4(127, 0, 0, 1)
	}
	origin := "http://" + net.JoinHostPort(host.String(), strconv.Itoa(freeport.Port(listener)))
	opts.Status.Success("The dashboard is at %s", origin+server.Path())
	if !opts.IOStreams.IsStdoutTTY() && !opts.LogAsJSON { // VS Code's Dapr extension waits for exactly this line
		fmt.Fprintln(opts.IOStreams.Out, "Dapr Dashboard running on "+origin+server.Path())
	}
	if opts.Kubernetes && !opts.allowChanges {
		opts.Status.Info("It shows %s, and is read-only without --allow-changes.", src.Cluster)
	}
	if src.ByAddress() && !opts.allowChanges {
		opts.Status.Info("It shows the sidecars at %s, and is read-only without --allow-changes.", src.Addresses)
	}
	opts.Status.Info("Press Ctrl-C to stop it.")
	if !opts.noBrowser && opts.IOStreams.IsStdoutTTY() {
		opts.openBrowser(origin + server.PathForOneUse())
	}
	return server.Serve(ctx, listener)
}

func (opts *options) listen() (net.Listener, error) {
	host := opts.address
	if host == "localhost" {
		host = "127.0.0.1"
	}
	listener, err := freeport.Listen(host, opts.port, "--port")
	if err != nil && !opts.portGiven { // many apps use the default port
		return freeport.Listen(host, 0, "--port")
	}
	return listener, err
}

// openBrowser does nothing on a machine without a desktop. The address is printed anyway.
func (opts *options) openBrowser(url string) {
	var cmd *exec.Cmd
	switch {
	case runtime.GOOS == "darwin":
		cmd = exec.Command("open", url)
	case runtime.GOOS == "windows":
		cmd = exec.Command("rundll32", "url.dll,FileProtocolHandler", url)
	case opts.Env.Get("DISPLAY") != "" || opts.Env.Get("WAYLAND_DISPLAY") != "":
		cmd = exec.Command("setsid", "xdg-open", url) // Ctrl-C must not end a browser that this has started
	default:
		return
	}
	cmd.Env = opts.Env
	go func() { _ = cmd.Run() }()
}
