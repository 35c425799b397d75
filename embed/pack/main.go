// Command pack compresses the programs that are embedded in the CLI:
//
//	go run ./embed/pack -version 1.2.3 -licenses bin/THIRD_PARTY_LICENSES -out embed/payload/linux_amd64 bin/daprd bin/controlplane bin/daprd-all
//
// It does not write files that have not changed. Otherwise the CLI would have to be
// linked again.
package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/embed/operands"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

func main() {
	if err := run(os.Args[1:], os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "pack:", err)
		os.Exit(1)
	}
}

func run(args []string, errOut io.Writer) error {
	flags := flag.NewFlagSet("pack", flag.ContinueOnError)
	flags.SetOutput(errOut)
	version := flags.String("version", "edge", "version of the programs")
	licences := flags.String("licenses", "", "file with the licences of the programs (required)")
	out := flags.String("out", "", "directory to write to (required)")
	small := flags.Bool("small", false, "compress with the program zstd: the result is smaller, but unpacking it needs more memory")
	program := flags.String("zstd", "zstd", "the program for -small; the result depends on its version")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *out == "" || *licences == "" || flags.NArg() == 0 {
		return errors.New("-out, -licenses and at least one program are required")
	}
	method := compress
	if *small {
		method = func(file string, data []byte) error { return compressSmall(*program, file, data) }
	}
	if err := pack(*out, *version, method, flags.Args()); err != nil {
		return err
	}
	text, err := os.ReadFile(*licences)
	if err != nil {
		return err
	}
	return compress(filepath.Join(*out, embed.LicencesFile), text)
}

func pack(out, version string, method func(file string, data []byte) error, files []string) error {
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	manifest := embed.Manifest{Version: version}
	var all []byte
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		sum, code := sha256.Sum256(data), findCode(data)
		manifest.Programs = append(manifest.Programs, embed.Program{
			Name:   strings.TrimSuffix(filepath.Base(file), ".exe"),
			Size:   int64(len(data)),
			SHA256: hex.EncodeToString(sum[:]),
			Code:   code,
		})
		operands.Split(data[code.Offset:code.Offset+code.Size], code.ARM)
		all = append(all, data...)
	}
	old, err := embed.ReadManifest(os.DirFS(out))
	if err != nil {
		old = new(embed.Manifest) // the first run, or an interrupted one
	}
	manifest.Checksum, err = embed.Checksum(os.DirFS(out), embed.ProgramsFile)
	if err != nil || manifest.Checksum != old.Checksum || !slices.Equal(old.Programs, manifest.Programs) {
		if err := method(filepath.Join(out, embed.ProgramsFile), all); err != nil {
			return err
		}
		if manifest.Checksum, err = embed.Checksum(os.DirFS(out), embed.ProgramsFile); err != nil {
			return err
		}
	} else if old.Version == version {
		return nil
	}
	data, err := json.MarshalIndent(manifest, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.WriteFile(filepath.Join(out, embed.ManifestFile), append(data, '\n'), 0o644)
}

// window is how far back the compression looks for what a program has in common with those before
// it. Unpacking needs as much memory.
const window = 1 << 26

func compress(file string, data []byte) error {
	// Slow, but every user downloads the result.
	w, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithWindowSize(window))
	if err != nil {
		return err
	}
	return atomicfile.WriteFile(file, w.EncodeAll(data, nil), 0o644)
}

func compressSmall(program, file string, data []byte) error {
	// A window of 256 MiB spans all programs. Faster levels leave the largest archive above its limit.
	cmd := exec.Command(program, "-19", "--long=28", "-T2", "--stdout", "--quiet")
	cmd.Stdin, cmd.Stderr = bytes.NewReader(data), os.Stderr
	packed, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("zstd: %w", err)
	}
	return atomicfile.WriteFile(file, packed, 0o644)
}
