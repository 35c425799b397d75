package recipes

import (
	"cmp"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/programs"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/smalldisk"
)

var previous = flag.String("previous", "", "directory with the dapr, daprd and controlplane from which TestSystemd upgrades (default: the checkout's)")

const (
	unitDir  = "/etc/systemd/system/"
	mainUnit = "checkout.service"
)

// A server runs the page's commands, and does the work of systemctl.
type server struct {
	t    *testing.T
	main *rig.Process
}

// newServer hides the directories that the recipe changes behind mounts, which only the isolated tests see.
func newServer(t *testing.T) *server {
	t.Helper()
	for _, dir := range []string{"/etc", "/usr/local/bin"} {
		sh(t, smalldisk.New(t, 1024), `mkdir upper work; mount -t overlay -o "lowerdir=$1,upperdir=$PWD/upper,workdir=$PWD/work" overlay $1`, dir)
		t.Cleanup(func() { require.NoError(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	}
	for _, dir := range []string{"/srv", "/var/backups"} {
		sh(t, newDir(t), `mount --bind . $1`, dir)
		t.Cleanup(func() { require.NoError(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	}
	s := &server{t: t}
	t.Cleanup(s.killAll)
	return s
}

// follow runs the commands of a section of the page.
func (s *server) follow(dir, heading string) {
	s.t.Helper()
	script := ""
	for line := range strings.Lines(commandsOf(s.t, heading)) {
		if !strings.HasPrefix(line, "systemctl ") {
			script += line
			continue
		}
		s.t.Log(s.asRoot(dir, script))
		script = ""
		words := strings.Fields(strings.Replace(line, "enable --now", "start", 1))
		for _, unit := range words[2:] {
			s.systemctl(words[1], unit)
		}
	}
	require.Empty(s.t, script)
}

func (s *server) asRoot(dir, script string) string {
	s.t.Helper()
	return sh(s.t, dir, `env -i PATH=$1 sh -ec "$2"`, systemPath, script)
}

func (s *server) setting(unit, name string) string {
	s.t.Helper()
	return strings.TrimSpace(sh(s.t, unitDir, `sed -n "s/^$1=//p" $2`, name, unit))
}

func (s *server) systemctl(verb, unit string) {
	s.t.Helper()
	require.FileExists(s.t, unitDir+unit)
	if strings.HasSuffix(unit, ".timer") {
		return
	}
	if verb == "stop" {
		require.Equal(s.t, "mixed", s.setting(unit, "KillMode"))
		s.main.Stop()
		s.killAll()
		return
	}
	require.Equal(s.t, "start", verb)
	user := s.setting(unit, "User")
	cmd := exec.Command("setpriv", "--reuid", user, "--regid", user, "--init-groups", "--reset-env", "--no-new-privs")
	cmd.Args = append(cmd.Args, strings.Fields(s.setting(unit, "ExecStart"))...)
	cmd.Dir = s.setting(unit, "WorkingDirectory")
	if p := rig.Run(s.t, cmd); s.setting(unit, "Type") == "oneshot" {
		require.Zero(s.t, p.Wait())
	} else {
		s.main = p
	}
}

// processes returns the command lines of the unit's processes. In the tests' PID namespace, all others are root's.
func (s *server) processes() map[int]string {
	all := map[int]string{}
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		command, _ := os.ReadFile(dir + "/cmdline") // that of a process that has ended is empty
		if info, err := os.Stat(dir); err == nil && len(command) > 0 && info.Sys().(*syscall.Stat_t).Uid != 0 {
			pid, _ := strconv.Atoi(filepath.Base(dir))
			all[pid] = strings.ReplaceAll(string(command), "\x00", " ")
		}
	}
	return all
}

// kill kills the unit's processes that match a pattern, and returns their number.
func (s *server) kill(pattern string) (killed int) {
	for pid, command := range s.processes() {
		if regexp.MustCompile(pattern).MatchString(command) {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may have just ended
			killed++
		}
	}
	return killed
}

func (s *server) killAll() {
	s.t.Helper()
	eventually.True(s.t, func() bool { return s.kill("") == 0 }, "the unit has no processes")
	eventually.True(s.t, func() bool { return !freeport.Answers("127.0.0.1:3500") }, "the shop's port is closed")
}

func TestSystemd(t *testing.T) {
	bin := prepare(t)
	sample := copySample(t)
	sh(t, sample, `env "$@" go build -o prices/prices prices/main.go`, programs.Settings()...)
	s := newServer(t)
	// The dapr of the tests does not contain the other programs, and takes those beside it.
	sh(t, cmp.Or(*previous, bin), "install dapr daprd controlplane /usr/local/bin")
	s.follow(sample, "Install")
	require.Empty(t, sh(t, unitDir, "systemd-analyze verify ./checkout*"))

	c := &customer{t: t, client: newClient()}
	c.survives("upgrade", func() {
		sh(t, bin, "install daprd controlplane /usr/local/bin")
		s.follow(bin, "Upgrade")
	})
	children := []string{"--app-id shop", "--app-id payment", "--app-id prices", "app.mjs", "app.py", `^\S*prices $`, "controlplane local", "watchdog"}
	require.Len(t, s.processes(), len(children)+1)
	for _, pattern := range children {
		c.survives("kill "+pattern, func() { require.Equal(t, 1, s.kill(pattern)) })
	}
	c.survives("kill dapr run, after which systemd kills the rest", func() {
		require.Equal(t, "always", s.setting(mainUnit, "Restart"))
		s.main.Kill()
		s.killAll()
		s.systemctl("start", mainUnit)
	})

	approve := c.orderMany()
	s.follow("/", "Back up")
	s.systemctl("stop", mainUnit)
	sh(t, "/srv/checkout", "rm -r .dapr/data/* shop/shop.db*")
	// The latest backup has the number of another day, and today's file is a week old.
	sh(t, "/var/backups/checkout", `for file in *.state; do mv "$file" "${file%-*}-$(($(echo "$file" | tr -dc 0-9) % 7 + 1)).state"
		touch -d "7 days ago" "$file"; done`)
	s.systemctl("start", mainUnit)
	s.main.WaitLog("up and running")
	s.follow("/", "Restore")
	approve()
	c.awaitReceipts(0)
	t.Log(s.asRoot("/", "runuser -u checkout -- dapr doctor"))
}
