package workflow

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
)

// Now takes the place of the Factory's, because the times in these commands are virtual under "dapr test".
func (opts *options) Now() time.Time {
	return opts.Factory.Now().Add(testclock.TimelineFor(opts.Layout, opts.Kubernetes).Offset())
}

// timeFlag defines a flag with a time that may be relative to now. It is parsed again before the command runs, because
// later flags, such as --kubernetes, can choose another clock.
func (opts *options) timeFlag(cmd *cobra.Command, p *time.Time, name, shorthand, usage string, parse func(text string, now time.Time) (time.Time, error)) {
	var given string
	set := func(text string) (err error) {
		given = text
		*p, err = parse(text, opts.Now())
		return err
	}
	defineParsed(cmd, name, shorthand, usage, set)
	earlier := cmd.PreRunE
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if given != "" {
			if err := set(given); err != nil {
				return err
			}
		}
		if earlier != nil {
			return earlier(cmd, args)
		}
		if cmd.PreRun != nil { // cobra calls only one of the two
			cmd.PreRun(cmd, args)
		}
		return nil
	}
}
