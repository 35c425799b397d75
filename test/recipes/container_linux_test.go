package recipes

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// An image is a root file system with the defaults of its containers.
type image struct {
	dir        string
	User       string
	Env        []string
	WorkingDir string
	// mounts complete the file system.
	mounts []mount
}

// A mount has the arguments of the command mount. The source of a bind mount is an absolute path.
type mount struct{ flags, source, target string }

// runtimeArchive returns the result of "dapr image save". The file stays until a program changes.
func runtimeArchive(t *testing.T, bin string) string {
	t.Helper()
	archive := inRepository(t, ".cache/programs/image.tar")
	sh(t, newDir(t), `exec 9>"$2.lock"; flock 9
		for program in "$1"/*; do
			[ "$2" -nt "$program" ] || HOME=$PWD "$1/dapr" image save --bin-dir "$1" "$2"
		done`, bin, archive)
	return archive
}

// runtimeImage unpacks the runtime's image, once for all tests.
func runtimeImage(t *testing.T, bin string) image {
	t.Helper()
	dir := filepath.Join(os.Getenv(scratchVariable), "image")
	first := os.Mkdir(dir, 0o755) == nil
	if first {
		sh(t, dir, `mkdir root; tar xf "$1"`, runtimeArchive(t, bin))
	}
	var manifests []struct {
		Config string
		Layers []string
	}
	require.NoError(t, json.Unmarshal([]byte(sh(t, dir, "cat manifest.json")), &manifests))
	if first {
		sh(t, dir, `for layer; do tar xpf $layer -C root --numeric-owner; done`, manifests[0].Layers...)
	}
	var file struct{ Config image }
	require.NoError(t, json.Unmarshal([]byte(sh(t, dir, "cat "+manifests[0].Config)), &file))
	file.Config.dir = dir + "/root"
	return file.Config
}

// debianImage has this machine's programs.
func debianImage(t *testing.T) image {
	t.Helper()
	dir := newDir(t)
	sh(t, dir, `mkdir -m 1777 tmp; mkdir etc opt root; cp /etc/passwd /etc/group etc; ln -s usr/bin usr/sbin usr/lib usr/lib64 .`)
	return image{dir: dir, User: "0:0", Env: []string{"PATH=/opt:" + systemPath}, WorkingDir: "/", mounts: []mount{{"--bind -r", "/usr", "/usr"}}}
}

// A network gives its containers addresses on the bridge, and resolves their names. Only one may be in use at a time.
type network struct {
	t     *testing.T
	hosts string
	// holders has the container of each address, from 10.9.0.2 on.
	holders [32]*container
}

func newNetwork(t *testing.T) *network {
	t.Helper()
	return &network{t: t, hosts: newDir(t) + "/hosts"}
}

// attach gives a container the lowest free address, as Docker does, and returns the last byte of that.
func (n *network) attach(c *container) int {
	n.t.Helper()
	for i, holder := range n.holders {
		if holder != nil && !holder.Running() {
			n.holders[i] = nil
		}
	}
	free := slices.Index(n.holders[:], nil)
	n.holders[free] = c
	c.address = fmt.Sprint("10.9.0.", free+2)
	names := "127.0.0.1 localhost\n"
	for _, holder := range n.holders {
		if holder != nil {
			names += fmt.Sprintln(holder.address, holder.name)
		}
	}
	sh(n.t, "/", `printf '%-2047s\n' "$1" 1<>"$2"`, names, n.hosts) // without truncation, no program finds the file empty
	return free + 2
}

// A container keeps its files when it starts again, and gets new namespaces.
type container struct {
	*rig.Process
	name         string
	image        image
	command, env []string
	mounts       []mount
	readOnly     bool

	dir, address string
	// pid is the ID of its first process, outside the container.
	pid int
}

func (n *network) start(c *container) *container {
	t := n.t
	t.Helper()
	if c.dir == "" {
		c.dir = newDir(t)
		sh(t, c.dir, `cp -al "$1/." .; echo nameserver 127.0.0.1 >etc/resolv.conf`, c.image.dir)
	}
	// Process 1 is the test, because /proc is still its own.
	script := fmt.Sprintf(`read -r pid _ </proc/self/stat
		ip link add eth0 address 02:42:00:00:00:%02[1]x type veth peer name v$pid netns /proc/1/ns/net
		nsenter --net=/proc/1/ns/net ip link set v$pid master br0 up
		ip link set lo up; ip link set eth0 up; ip address add 10.9.0.%[1]d/24 dev eth0; ip route add default via 10.9.0.1
		hostname %[2]s
		mount --bind . .; cd "$PWD"
		`, n.attach(c), c.name)
	system := []mount{
		{"-t proc", "proc", "/proc"}, {"-t tmpfs", "shm", "/dev/shm"}, {"--bind", "/dev/null", "/dev/null"},
		{"--bind", "/dev/urandom", "/dev/urandom"}, {"--bind -r", n.hosts, "/etc/hosts"},
	}
	for _, m := range slices.Concat(system, c.image.mounts, c.mounts) {
		create := "mkdir -p"
		if info, err := os.Stat(m.source); err == nil && !info.IsDir() {
			create = "touch"
		}
		script += fmt.Sprintf("mkdir -p .%s; %s .%s; mount %s '%s' .%[3]s\n", filepath.Dir(m.target), create, m.target, m.flags, m.source)
	}
	if c.readOnly {
		script += "mount -o remount,bind,ro \"$PWD\"\n"
	}
	script += `echo "process $pid"; exec "$@"`
	cmd := exec.Command("unshare", slices.Concat(
		[]string{"--net", "--mount", "--ipc", "--uts", "--pid", "--fork", "sh", "-ec", script, "sh"},
		c.asUser(t, "/usr/bin/unshare", "--root=.", "--wd="+c.image.WorkingDir), c.command)...)
	cmd.Dir = c.dir
	c.Process = rig.Run(t, cmd)
	eventually.True(t, func() bool {
		_, err := fmt.Sscanf(c.Log(), "process %d\n", &c.pid)
		return err == nil
	}, "%s starts", c.name)
	t.Cleanup(func() { c.end(syscall.SIGKILL) })
	return c
}

// asUser completes a command of unshare or nsenter with the container's user and variables.
func (c *container) asUser(t *testing.T, command ...string) []string {
	t.Helper()
	user, group, _ := strings.Cut(c.image.User, ":")
	home := sh(t, c.dir, `awk -F: -v user=$1 '$3 == user { printf "%s", $6 }' etc/passwd`, user)
	return slices.Concat([]string{"env", "-i", "HOME=" + cmp.Or(home, "/")}, c.image.Env, c.env, command, []string{"-S", user, "-G", group, "--"})
}

// exec runs a further command in the container.
func (c *container) exec(command ...string) (string, error) {
	c.T.Helper()
	args := append(c.asUser(c.T, "/usr/bin/nsenter", "--target", strconv.Itoa(c.pid), "--net", "--mount", "--pid", "--root", "--wd"), command...)
	out, err := exec.CommandContext(c.T.Context(), args[0], args[1:]...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s in %s: %w: %s", command, c.name, err, out)
	}
	return string(out), err
}

// end signals the first process, and returns its exit code.
func (c *container) end(signal syscall.Signal) int {
	c.T.Helper()
	if c.Running() {
		_ = syscall.Kill(c.pid, signal) // it may have just ended
	}
	return c.Wait()
}
