package process

import (
	"iter"
	"regexp"
	"strings"
)

// This file tells how the processes of this machine are related, and which of them has opened a connection.

// maxDepth ends the search for ancestors, because Windows keeps the id of a parent that has ended, and may reuse it.
const maxDepth = 64

// info describes a process. command has its arguments, separated by spaces, and is empty if the system hides them.
type info struct {
	parent  int
	command string
}

// lineage returns a process and its ancestors, the nearest first.
func lineage(pid int) iter.Seq2[int, info] {
	return func(yield func(int, info) bool) {
		for range maxDepth {
			i, ok := lookUp(pid)
			if !ok || !yield(pid, i) || i.parent == 0 {
				return
			}
			pid = i.parent
		}
	}
}

// CommandOf returns the arguments of a process, separated by spaces, or "" if they are not known.
func CommandOf(pid int) string {
	i, _ := lookUp(pid)
	return i.command
}

// Descends reports whether pid is ancestor, or was started by it, directly or not.
func Descends(pid, ancestor int) bool {
	for id := range lineage(pid) {
		if id == ancestor {
			return true
		}
	}
	return false
}

// Caller returns the process that wants the output of a command whose parent is pid. That is the parent, unless it is
// a shell that ends with the command: a subshell, as in $(COMMAND), or one that a library has started for it.
// words are a part of the command, such as its subcommand.
func Caller(pid int, words string) int {
	for id, i := range lineage(pid) {
		pid = id
		if parent, _ := lookUp(i.parent); !endsWithCommand(i.command, parent.command, words) {
			break
		}
	}
	return pid
}

var (
	shell = regexp.MustCompile(`^(\S*/)?-?(a|ba|da|k|mk|z)?sh( |$)`)
	// scriptOfShell matches a shell that has its script as an argument.
	scriptOfShell = regexp.MustCompile(`(?is)^(?:(?:\S*/)?(?:a|ba|da|k|mk|z)?sh -c|"?(?:\S*\\)?cmd(?:\.exe)?"?(?: /[a-z])* /c) (.*)`)
)

// endsWithCommand reports whether a process is a subshell, or a shell whose script does nothing after the command with
// the words. line and parent are the command lines of the process and of its parent.
func endsWithCommand(line, parent, words string) bool {
	if line == parent && shell.MatchString(line) {
		return true
	}
	m := scriptOfShell.FindStringSubmatch(line)
	if m == nil {
		return false
	}
	before, after, found := strings.Cut(m[1], words)
	after = strings.ReplaceAll(after, ">&", ">")
	return found && !strings.Contains(before, "$(") && !strings.Contains(before, "`") && !strings.ContainsAny(after, ";&\n")
}
