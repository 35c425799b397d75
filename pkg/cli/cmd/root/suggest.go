package root

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// commandsFor has the commands for tasks whose usual name is no command.
var commandsFor = map[string][]string{
	"install": {"init"},
	"start":   {"run"},
	"up":      {"run -f ."},
	"down":    {"stop -f ."},
	"ps":      {"list"},
}

// suggestByMeaning replaces cobra's error about an unknown command, if the word names a task or a nested command. Cobra
// compares only the spelling, and would offer "uninstall" for "install". Other errors are returned unchanged.
func suggestByMeaning(root *cobra.Command, args []string, err error) error {
	if _, _, unknown := root.Find(args); unknown == nil {
		return err
	}
	var meant []string
	meant = append(meant, commandsFor[args[0]]...)
	for _, group := range root.Commands() {
		for _, sub := range group.Commands() {
			if sub.Name() == args[0] && !sub.Hidden {
				meant = append(meant, group.Name()+" "+sub.Name())
			}
		}
	}
	if len(meant) == 0 {
		return err
	}
	return fmt.Errorf("unknown command %q for %q\n\nDid you mean this?\n\t%s", args[0], root.Name(), strings.Join(meant, "\n\t"))
}
