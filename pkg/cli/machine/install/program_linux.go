package install

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"

	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
)

// Processes lists the running processes of a program file, including those of a file that
// was replaced since. Only root sees processes of other users.
func Processes(program string) ([]int, error) {
	procs, err := procfs.AllProcs()
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	var pids []int
	for _, proc := range procs {
		target, err := proc.Executable()
		if err != nil || !isFileOf(strings.TrimSuffix(target, " (deleted)"), program) {
			continue
		}
		if process.Alive(proc.PID) {
			pids = append(pids, proc.PID)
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
