package process

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// scanner finds the processes of runs. It keeps nothing between two scans, because ps always reads all processes.
type scanner struct{}

// find lists the running processes of a run. With -E, ps shows the environments of the
// user's processes, except for programs that the system protects.
func (*scanner) find(f Footprint) (app, sidecar []int, err error) {
	out, err := exec.Command("ps", "-axwwE", "-o", "pid=,pgid=,stat=,command=").Output()
	if err != nil {
		return nil, nil, fmt.Errorf("list processes: %w", err)
	}
	lines := bufio.NewScanner(bytes.NewReader(out))
	lines.Buffer(nil, 4<<20) // a line has the whole environment
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) < 4 || strings.HasPrefix(fields[2], "Z") {
			continue
		}
		pid, err1 := strconv.Atoi(fields[0])
		group, err2 := strconv.Atoi(fields[1])
		if err1 != nil || err2 != nil || pid == os.Getpid() {
			continue
		}
		which, ok := f.belongs(group, func() bool { return strings.Contains(lines.Text(), f.Run) })
		switch {
		case !ok:
		case which == AppPart:
			app = append(app, pid)
		default:
			sidecar = append(sidecar, pid)
		}
	}
	return app, sidecar, lines.Err()
}

// environment returns the command line and the environment of a process, split at spaces.
func environment(pid int) ([]string, error) {
	out, err := exec.Command("ps", "-wwE", "-o", "command=", "-p", strconv.Itoa(pid)).Output()
	return strings.Fields(string(out)), err
}

// look returns the parent of a process, and whether it is running. A zombie counts as ended.
func look(pid int) (parent int, alive bool) {
	const zombie = 5 // SZOMB
	info, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	if err != nil {
		return 0, false
	}
	return int(info.Eproc.Ppid), info.Proc.P_stat != zombie
}

// Alive reports whether a process is running.
func Alive(pid int) bool {
	_, ok := look(pid)
	return ok
}

// IsChild reports whether pid is running and was started by parent.
func IsChild(pid, parent int) bool {
	p, ok := look(pid)
	return ok && p == parent
}

// renameProcess does nothing: macOS has no way to change the name of a process.
func renameProcess() {}
