package main

import (
	"fmt"
	"os"
	"os/exec"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
)

// detach starts this program again with the same arguments and streams, and does not wait for it. When this process has
// exited, the new one is not a descendant of the process that has started this one.
func detach() error {
	program, err := os.Executable()
	if err == nil {
		cmd := exec.Command(program, os.Args[1:]...)
		cmd.Args[0] = os.Args[0]
		cmd.Env = append(os.Environ(), localservice.DetachEnv+"=")
		cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
		err = cmd.Start()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "start the service in the background:", err)
	}
	return err
}
