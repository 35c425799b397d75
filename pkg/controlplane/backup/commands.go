package backup

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
)

// runCommand runs list or print. They stand in for ls and zcat, which the image does not have.
func runCommand(command string, args []string, out io.Writer) error {
	fs := pflag.NewFlagSet(command, pflag.ContinueOnError)
	fs.Usage = func() {}
	path := fs.String("folder", defaultDir, "")
	switch err := fs.Parse(args); {
	case errors.Is(err, pflag.ErrHelp):
		_, err := fmt.Fprintln(out, about)
		return err
	case err != nil:
		return service.Usagef("%v: the only flag is --folder", err)
	case command == "list" && fs.NArg() > 0:
		return service.Usagef("unexpected argument %q", fs.Arg(0))
	case command == "print" && fs.NArg() != 1:
		return service.Usagef(`give one name from "backup list", or latest`)
	}
	f := dir(*path)
	files, err := f.list()
	if err != nil {
		return err
	}
	if len(files) == 0 {
		return fmt.Errorf("%s has no backup yet; the service's log says why", f)
	}
	if command == "list" {
		return writeList(out, files)
	}
	name := fs.Arg(0)
	if name == "latest" {
		name = files[0].name
	}
	if !slices.ContainsFunc(files, func(b file) bool { return b.name == name }) {
		return fmt.Errorf(`there is no backup %q; "backup list" shows the names`, name)
	}
	return f.unpack(name, out)
}

func writeList(out io.Writer, files []file) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NAME\tMADE\tJOBS")
	for _, b := range files {
		fmt.Fprintf(table, "%s\t%s\t%d\n", b.name, b.made.Format(time.RFC3339), b.jobs)
	}
	return table.Flush()
}
