package process

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
)

func lookUp(pid int) (info, bool) {
	out, err := exec.Command("/bin/ps", "-ww", "-o", "ppid=,command=", "-p", strconv.Itoa(pid)).Output()
	if err != nil {
		return info{}, false
	}
	first, command, _ := strings.Cut(strings.TrimSpace(string(out)), " ")
	parent, err := strconv.Atoi(first)
	return info{parent, strings.ReplaceAll(strings.TrimSpace(command), `\012`, "\n")}, err == nil
}

// ClientOf returns the process that has connected from one TCP port of this machine to another, or 0 if that is not
// known. If among is not nil, it looks only at these processes, which is faster.
func ClientOf(from, _ int, among []int) int {
	pids := []string{"^" + strconv.Itoa(os.Getpid())} // the other end of the connection
	for _, pid := range among {
		pids = append(pids, strconv.Itoa(pid))
	}
	// It also fails if one of the processes has no such connection.
	out, _ := exec.Command("/usr/sbin/lsof", "-nPbt", "-a", "-iTCP:"+strconv.Itoa(from), "-p", strings.Join(pids, ",")).Output()
	pid, _ := strconv.Atoi(strings.TrimSpace(string(out))) // 0 unless there is exactly one
	return pid
}
