package cmdutil

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
)

// Confirm prints a question, and reports whether the next line of the input says yes.
func Confirm(in io.Reader, out io.Writer, question string) (bool, error) {
	fmt.Fprint(out, question+" [y/N] ")
	answer, err := bufio.NewReader(in).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("read the answer: %w", err)
	}
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes", nil
}

// ConfirmRemoval returns nil only if the user agrees to the removal of something. It is for commands that have --yes.
func ConfirmRemoval(streams *iostreams.IOStreams, what string) error {
	if !streams.IsStdinTTY() {
		return fmt.Errorf("nothing was removed: confirm the removal of %s with --yes", what)
	}
	if yes, err := Confirm(streams.In, streams.ErrOut, "Remove "+what+"?"); yes || err != nil {
		return err
	}
	return errors.New("nothing was removed")
}
