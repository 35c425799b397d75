// Package embed contains files that are compiled into the programs, such as the Helm
// chart. With the build tag "payload", the CLI also contains the sidecar and the
// control plane as compressed programs, for its own platform and for Linux. A release adds
// the tag "ownpayload", which leaves out those of other platforms.
package embed

import (
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path"
	"runtime"

	"github.com/klauspost/compress/zstd"

	"github.com/hyperdapr/dapr/embed/operands"
)

//go:embed selfhosted
var selfhosted embed.FS

// Selfhosted returns the files that "dapr init" writes, as text/template files.
func Selfhosted() fs.FS { return sub(selfhosted, "selfhosted") }

// Without "all:", files that begin with "_" or "." would be missing.
//
//go:embed all:chart
var chart embed.FS

// Chart returns the Helm chart that installs the control plane into Kubernetes.
func Chart() fs.FS { return sub(chart, "chart") }

// CRDs returns the CustomResourceDefinitions of the chart.
func CRDs() fs.FS { return sub(chart, "chart/crds") }

//go:embed dev
var dev embed.FS

// Dev returns the resources that "dapr init -k --dev" creates.
func Dev() fs.FS { return sub(dev, "dev") }

// Payload returns the compressed programs for the platform of the CLI, and the file
// ManifestFile, which describes them. It is empty without the build tag "payload".
func Payload() fs.FS { return sub(payload, payloadDir(runtime.GOOS, runtime.GOARCH)) }

// LinuxPayloads returns the programs for Linux, from which the CLI makes container
// images. There is one payload for each processor, amd64 first, if it was packed before
// the CLI was built.
func LinuxPayloads() []fs.FS { return linuxPayloads(forImages) }

func linuxPayloads(files fs.FS) []fs.FS {
	var all []fs.FS
	for _, processor := range []string{"amd64", "arm64"} {
		dir := payloadDir("linux", processor)
		if _, err := fs.Stat(files, path.Join(dir, ManifestFile)); err == nil {
			all = append(all, sub(files, dir))
		}
	}
	return all
}

func payloadDir(system, processor string) string { return "payload/" + system + "_" + processor }

// Open returns the uncompressed content of a program, or that of Licences. The error wraps
// fs.ErrNotExist if the payload does not contain it.
func Open(payload fs.FS, name string) (io.ReadCloser, error) {
	if name == Licences {
		return unpack(payload, LicencesFile)
	}
	m, err := ReadManifest(payload)
	if err != nil {
		return nil, err
	}
	var before int64 // bytes of other programs
	for _, p := range m.Programs {
		if p.Name != name {
			before += p.Size
			continue
		}
		all, err := unpack(payload, ProgramsFile)
		if err != nil {
			return nil, err
		}
		if _, err := io.CopyN(io.Discard, all, before); err != nil {
			return nil, errors.Join(err, all.Close())
		}
		program := io.LimitReader(all, p.Size)
		return struct {
			io.Reader
			io.Closer
		}{io.MultiReader(io.LimitReader(program, p.Code.Offset), operands.Join(program, p.Code.Size, p.Code.ARM), program), all}, nil
	}
	return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
}

func unpack(payload fs.FS, file string) (io.ReadCloser, error) {
	packed, err := payload.Open(file)
	if err != nil {
		return nil, err
	}
	r, err := zstd.NewReader(packed)
	if err != nil {
		return nil, errors.Join(err, packed.Close())
	}
	return r.IOReadCloser(), nil
}

// ManifestFile is the name of the file with the Manifest of a payload, in JSON.
const ManifestFile = "manifest.json"

// Names of the compressed files of a payload. ProgramsFile has all programs one after the
// other, in the order of the manifest: they have much code in common, which is compressed only
// once.
const (
	ProgramsFile = "programs.zst"
	LicencesFile = Licences + ".zst"
)

// Manifest describes the programs of a payload.
type Manifest struct {
	// Version is the version of the programs.
	Version  string    `json:"version"`
	Programs []Program `json:"programs"`
	// Checksum is the result of Checksum for ProgramsFile, or "" if it is unknown.
	Checksum string `json:"crc32c,omitempty"`
}

// Checksum returns the CRC-32C of a file, in hex digits. It detects damage, but no forgery. It takes a small part of
// the time of SHA-256.
func Checksum(files fs.FS, name string) (string, error) {
	f, err := files.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	h := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	if _, err := io.Copy(h, f); err != nil {
		return "", err
	}
	return fmt.Sprintf("%08x", h.Sum32()), nil
}

// Program describes an uncompressed program.
type Program struct {
	// Name is the name without ".exe".
	Name string `json:"name"`
	// Size is in bytes.
	Size int64 `json:"size"`
	// SHA256 has lower-case hex digits.
	SHA256 string `json:"sha256"`
	Code   Code   `json:"code,omitzero"`
}

// Code is the machine code of a program, which ProgramsFile has in an order that compresses
// better. Open restores it.
type Code struct {
	// Offset and Size are in bytes.
	Offset int64 `json:"offset"`
	Size   int64 `json:"size"`
	// ARM is true for arm64, and false for amd64.
	ARM bool `json:"arm,omitempty"`
}

// Licences is the name of the file with the licences of all modules that the programs
// link. Open returns its content.
const Licences = "THIRD_PARTY_LICENSES"

// ReadManifest returns the manifest of a payload. The error wraps fs.ErrNotExist if there is
// none.
func ReadManifest(payload fs.FS) (*Manifest, error) {
	data, err := fs.ReadFile(payload, ManifestFile)
	if err != nil {
		return nil, err
	}
	m := new(Manifest)
	if err := json.Unmarshal(data, m); err != nil {
		return nil, fmt.Errorf("read %s: %w", ManifestFile, err)
	}
	return m, nil
}

func sub(files fs.FS, dir string) fs.FS {
	s, err := fs.Sub(files, dir)
	if err != nil {
		panic(err) // the directory is a constant
	}
	return s
}
