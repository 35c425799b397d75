// Command packimage builds the container image of a release, before the CLI is linked:
//
//	go run ./embed/packimage bin bin/release/dapr_image.tar
//
// It prints the image as NAME:TAG@DIGEST, and on a second line its processors, with commas. Link
// it with the version of the programs.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"

	"github.com/hyperdapr/dapr/pkg/cli/image"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "packimage:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) error {
	if len(args) != 2 {
		return errors.New("the directory with the programs and the file to write are required")
	}
	ref, err := image.Reference(image.DefaultRegistry, false)
	if err != nil {
		return err
	}
	programs, err := image.In(args[0])
	if err != nil {
		return err
	}
	index, err := image.Build(programs)
	if err != nil {
		return err
	}
	digest, err := index.Digest()
	if err != nil {
		return err
	}
	architectures, err := image.Architectures(index)
	if err != nil {
		return err
	}
	f, err := os.Create(args[1])
	if err != nil {
		return err
	}
	if err := errors.Join(image.Save(f, []name.Tag{ref}, index, digest.String()), f.Close()); err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "%s@%s\n%s\n", ref, digest, strings.Join(architectures, ","))
	return err
}
