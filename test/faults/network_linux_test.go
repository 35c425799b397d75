package faults

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/programs"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

const (
	// programsVariable has the directory of the programs. Only the isolated process has it.
	programsVariable = "FAULTS_PROGRAMS"
	// router is the address of the test, which also runs the apps.
	router = "10.9.0.1"
	// scratch gets a file system in memory that only the isolated process and its children see.
	scratch = "/dev/shm"
)

// isolated reports whether this process is the one that isolate has started.
func isolated() bool { return os.Getenv(programsVariable) != "" && os.Getpid() == 1 }

// isolate runs the test again in new namespaces. No link leads out of them, and the kernel removes their processes,
// links and files when this process ends in any way.
func isolate(t *testing.T) {
	t.Helper()
	dir, err := programs.BuildPlain("../..", "./cmd/daprd-all", "./cmd/controlplane")
	require.NoError(t, err)
	self, err := os.Executable()
	require.NoError(t, err)
	args := []string{"--net", "--ipc", "--pid", "--mount-proc", "--kill-child", self, "-test.v", "-test.run=^" + t.Name() + "$"}
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})
	path := os.Getenv("PATH") + ":/usr/sbin"
	if debian, _ := filepath.Glob("/usr/lib/postgresql/*/bin"); len(debian) > 0 {
		path = debian[len(debian)-1] + ":" + path
	}
	cmd := exec.Command("unshare", args...)
	cmd.Env = []string{programsVariable + "=" + dir, "PATH=" + path, "TMPDIR=" + scratch}
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	require.NoError(t, cmd.Run())
}

// network is hosts that reach each other through the namespace of the test. Faults drop only packets that this
// namespace forwards, so the test reaches every host at all times.
type network struct {
	t     *testing.T
	hosts []*host
}

// host is a network namespace with one program. The Address of its Node is the one that other hosts use.
type host struct {
	rig.Node
	subnet string // such as "10.9.3."
	moves  int
	// service is a second name of the host, which several can share.
	service string
}

func newNetwork(t *testing.T) *network {
	t.Helper()
	n := &network{t: t}
	n.shell(`mount -t tmpfs faults %[1]s
		cd %[1]s
		touch hosts
		echo nameserver 127.0.0.1 >resolv.conf
		mount --bind hosts /etc/hosts
		mount --bind resolv.conf /etc/resolv.conf
		echo 1 >/proc/sys/net/ipv4/ip_forward
		ip link set lo up
		ip address add %[2]s dev lo
		nft 'add table inet faults; add chain inet faults cuts { type filter hook forward priority 0; }'`, scratch, router)
	return n
}

func (n *network) shell(format string, args ...any) string {
	n.t.Helper()
	script := fmt.Sprintf(format, args...)
	output, err := exec.Command("sh", "-ec", script).CombinedOutput()
	require.NoError(n.t, err, "%s\n%s\nif a program is missing, run make deps", script, output)
	return string(output)
}

// add makes a host. Its link in the namespace of the test has its name.
func (n *network) add(name, service string) *host {
	n.t.Helper()
	h := &host{Node: rig.Node{Name: name}, subnet: fmt.Sprintf("10.9.%d.", len(n.hosts)+1), service: service}
	n.hosts = append(n.hosts, h)
	n.shell(`touch %[1]s
		unshare --net=%[1]s true
		ip link add %[2]s type veth peer name eth0 netns %[1]s
		ip address add %[3]s1/24 dev %[2]s
		ip link set %[2]s up
		nsenter --net=%[1]s sh -ec 'ip link set lo up; ip link set eth0 up; ip address add %[4]s/24 dev eth0'`, h.namespace(), name, h.subnet, h.console())
	n.renumber(h)
	return h
}

func (h *host) namespace() string { return filepath.Join(scratch, h.Name+".net") }

// console returns the address that only the test uses. It never changes.
func (h *host) console() string { return h.subnet + "2" }

// renumber gives the host a new address. Packets to the old one get no response.
func (n *network) renumber(h *host) {
	n.t.Helper()
	old := h.Address
	h.Address = fmt.Sprint(h.subnet, 3+h.moves)
	h.moves++
	require.Less(n.t, h.moves, 250, "%s has used all its addresses: run fewer rounds", h.Name)
	n.shell(`nsenter --net=%s sh -ec 'ip address add %[2]s dev eth0; ip route replace default via %[3]s1 src %[2]s'`, h.namespace(), h.Address, h.subnet)
	if old != "" {
		n.shell(`ip route add blackhole %s; nsenter --net=%s ip address delete %[1]s/32 dev eth0`, old, h.namespace())
	}
	n.announce()
}

// announce writes the names into /etc/hosts. Go keeps that file for 5 seconds, as long as a cluster's DNS records live.
func (n *network) announce() {
	n.t.Helper()
	names := "127.0.0.1 localhost\n"
	for _, h := range n.hosts {
		names += fmt.Sprintln(h.Address, h.Name, h.service)
	}
	// The file keeps its size, so that no program finds it empty.
	file, err := os.OpenFile(filepath.Join(scratch, "hosts"), os.O_WRONLY, 0)
	require.NoError(n.t, err)
	defer file.Close()
	_, err = fmt.Fprintf(file, "%-2047s\n", names)
	require.NoError(n.t, err)
}

// command returns a command that runs on the host.
func (h *host) command(args ...string) *exec.Cmd {
	cmd := exec.Command("nsenter", append([]string{"--net=" + h.namespace()}, args...)...)
	cmd.Dir = scratch
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + filepath.Join(scratch, h.Name), "DAPR_HOST_IP=" + h.Address}
	return cmd
}

// cut silently drops the packets between the host and the others, in both directions.
func (n *network) cut(h *host, others ...*host) {
	n.t.Helper()
	n.shell("nft '%s; %s'", dropRule(others, h), dropRule([]*host{h}, others...))
}

// drop silently drops packets in one direction.
func (n *network) drop(from []*host, to ...*host) {
	n.t.Helper()
	n.shell("nft '%s'", dropRule(from, to...))
}

func dropRule(from []*host, to ...*host) string {
	links := func(hosts []*host) string {
		var names []string
		for _, h := range hosts {
			names = append(names, `"`+h.Name+`"`)
		}
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("add rule inet faults cuts iifname { %s } oifname { %s } counter drop", links(from), links(to))
}

// dropAddress silently drops the packets from and to an address.
func (n *network) dropAddress(address string) {
	n.t.Helper()
	n.shell("nft 'add rule inet faults cuts ip saddr %s counter drop; add rule inet faults cuts ip daddr %[1]s counter drop'", address)
}

// hasDropped reports whether a packet has been dropped since the last call of mend.
func (n *network) hasDropped() bool {
	n.t.Helper()
	return regexp.MustCompile(`packets [1-9]`).MatchString(n.shell("nft list chain inet faults cuts"))
}

// mend lets all packets pass again.
func (n *network) mend() {
	n.t.Helper()
	n.shell("nft flush chain inet faults cuts")
}
