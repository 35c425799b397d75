package image

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/embed/embedtest"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/install"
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
	f.Source = func() (install.Source, error) {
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
	require.Contains(t, out, "The image does not run on arm64 nodes: this dapr was built without programs for it; use a released dapr, or --bin-dir\n")

	out, errOut := save(t, "-", arm64)
	require.NotContains(t, out, "does not run on", "the output is the archive's alone")
	require.Contains(t, errOut, "The image does not run on amd64 nodes: ")
}
