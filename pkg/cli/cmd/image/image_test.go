package image

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"io"
	"io/fs"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/embed/embedtest"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/image"
	"github.com/hyperdapr/dapr/pkg/cli/image/imagetag"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
)

// carried is a payload with programs that look like ones for Linux.
func carried(t *testing.T, machine elf.Machine) fs.FS {
	t.Helper()
	header := elf.Header64{Type: uint16(elf.ET_EXEC), Machine: uint16(machine), Version: uint32(elf.EV_CURRENT), Ehsize: 64}
	copy(header.Ident[:], elf.ELFMAG+string([]byte{byte(elf.ELFCLASS64), byte(elf.ELFDATA2LSB), byte(elf.EV_CURRENT)}))
	var program bytes.Buffer
	require.NoError(t, binary.Write(&program, binary.LittleEndian, header))
	return embedtest.Payload(t, "1.0.0", map[string]string{"daprd": program.String(), "daprd-all": program.String(), "controlplane": program.String()})
}

// save runs "dapr image save" in a CLI that carries the payloads, whatever
// system it is for.
func save(t *testing.T, target string, carried ...fs.FS) (out, errOut string) {
	t.Helper()
	streams, _, outBuf, errBuf := iostreams.Test()
	f := cmdutil.NewFactory(nil, streams)
	f.Programs = func() (install.Source, error) {
		mac := embedtest.Payload(t, "1.0.0", map[string]string{"daprd": "a program for macOS"})
		return install.Source{Payload: mac, LinuxPayloads: carried, Beside: t.TempDir()}, nil
	}
	cmd := NewCmdSave(f)
	cmd.SetArgs([]string{target})
	require.NoError(t, cmd.ExecuteContext(t.Context()))
	return outBuf.String(), errBuf.String()
}

func TestImageHasAllLinuxPrograms(t *testing.T) {
	amd64, arm64 := carried(t, elf.EM_X86_64), carried(t, elf.EM_AARCH64)
	file := filepath.Join(t.TempDir(), "dapr.tar")

	out, _ := save(t, file, amd64, arm64)
	require.Contains(t, out, "Wrote ghcr.io/hyperdapr/dapr:edge for linux/amd64 and linux/arm64\n")
	require.NotContains(t, out, "does not run on")

	out, _ = save(t, file, amd64)
	require.Contains(t, out, "Wrote ghcr.io/hyperdapr/dapr:edge for linux/amd64\n")
	require.Contains(t, out, "The image does not run on arm64 nodes: this dapr was built without programs for it; use --from with a release's dapr_image.tar, or --bin-dir\n")

	out, errOut := save(t, "-", arm64)
	require.NotContains(t, out, "does not run on", "the output is the archive's alone")
	require.Contains(t, errOut, "The image does not run on amd64 nodes: ")
}

// cli is a dapr for macOS, or one for Linux if it carries programs.
type cli struct {
	released string
	carried  []fs.FS
}

func (c cli) run(t *testing.T, command func(*imageOptions) *cobra.Command, args ...string) (string, error) {
	t.Helper()
	streams, _, out, _ := iostreams.Test()
	f := cmdutil.NewFactory(nil, streams)
	f.Programs = func() (install.Source, error) { return install.Source{LinuxPayloads: c.carried}, nil }
	cmd := command(&imageOptions{Factory: f, released: c.released})
	cmd.SetArgs(args)
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	err := cmd.ExecuteContext(t.Context())
	return out.String(), err
}

func TestABuildFromSourceHasATagOfItsOwn(t *testing.T) {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	team := strings.TrimPrefix(server.URL, "http://") + "/team"
	source := cli{carried: []fs.FS{carried(t, elf.EM_X86_64)}}
	tag := imagetag.Of("edge", "", source.carried)

	out, err := source.run(t, newCmdPush, team)
	require.NoError(t, err)
	require.Contains(t, out, "global.tag: "+tag+"\n")
	archive, err := source.run(t, newCmdSave, "-")
	require.NoError(t, err)
	for _, tag := range []string{"edge", tag} {
		_, err := image.ArchitecturesOf(t.Context(), team+"/dapr:"+tag)
		require.NoError(t, err)
		require.Contains(t, archive, `"io.containerd.image.name":"ghcr.io/hyperdapr/dapr:`+tag+`"`)
	}

	file := filepath.Join(t.TempDir(), "dapr.tar")
	require.NoError(t, os.WriteFile(file, []byte(archive), 0o600))
	out, err = source.run(t, newCmdPush, team, "--from", file)
	require.NoError(t, err)
	require.Contains(t, out, "global.tag: edge-")
	require.NotContains(t, out, tag, "the file may have other programs")
}

func TestImageOfARelease(t *testing.T) {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	host := strings.TrimPrefix(server.URL, "http://")
	both := []fs.FS{carried(t, elf.EM_X86_64), carried(t, elf.EM_AARCH64)}
	out, err := cli{carried: both}.run(t, newCmdPush, host+"/released")
	require.NoError(t, err)
	digest := regexp.MustCompile(`sha256:\w+`).FindString(out)
	mac := cli{released: host + "/released/dapr:edge@" + digest}
	byDigest := `"io.containerd.image.name":"` + host + "/released/dapr@" + digest

	out, err = mac.run(t, newCmdPush, host+"/mirror")
	require.NoError(t, err)
	require.Contains(t, out, "/mirror/dapr:edge for linux/amd64 and linux/arm64\n")
	require.Contains(t, out, "Digest: "+digest)

	archive, err := mac.run(t, newCmdSave, "-", "--registry", host+"/released")
	require.NoError(t, err)
	require.Contains(t, archive, byDigest)
	file := filepath.Join(t.TempDir(), "dapr_image.tar")
	require.NoError(t, os.WriteFile(file, []byte(archive), 0o600))

	offline := cli{released: host + "/gone/dapr:edge@" + digest}
	_, err = offline.run(t, newCmdPush, host+"/other")
	require.ErrorContains(t, err, "pass the release's dapr_image.tar with --from")
	out, err = offline.run(t, newCmdPush, host+"/other", "--from", file)
	require.NoError(t, err)
	require.Contains(t, out, "Digest: "+digest)

	linux := cli{released: mac.released, carried: both[:1]}
	own, err := linux.run(t, newCmdSave, "-", "--registry", host+"/released")
	require.NoError(t, err)
	require.Contains(t, own, byDigest, "pods find the imported image")
	out, err = linux.run(t, newCmdPush, host+"/other", "--from", file)
	require.NoError(t, err)
	require.Contains(t, out, "Digest: "+digest, "--from comes before the programs")

	require.NoError(t, os.WriteFile(file, []byte(own), 0o600))
	out, err = mac.run(t, newCmdSave, file, "--from", file, "--registry", host+"/released")
	require.NoError(t, err)
	require.Contains(t, out, "--set global.pinnedImage=")
}
