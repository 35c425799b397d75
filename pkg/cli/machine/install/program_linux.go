package install

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
)

// Processes lists the running processes of a program file, including those of a file that
// was replaced since. Only root sees processes of other users.
func Processes(program string) ([]int, error) {
	links, err := filepath.Glob("/proc/[0-9]*/exe")
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	var pids []int
	for _, link := range links {
		target, err := os.Readlink(link)
		if err != nil || !isFileOf(strings.TrimSuffix(target, " (deleted)"), program) {
			continue
		}
		if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(link))); err == nil && process.Alive(pid) {
			pids = append(pids, pid)
		}
	}
	slices.Sort(pids)
	return pids, nil
}

// isFileOf reports whether file is the program, or a backup that an installation made of it.
func isFileOf(file, program string) bool {
	return file == program || filepath.Dir(file) == filepath.Dir(program) &&
		strings.HasPrefix(filepath.Base(file), "."+filepath.Base(program)+backupMark)
}
