package main

import (
	"bytes"
	"debug/elf"
	"debug/macho"
	"debug/pe"

	"github.com/hyperdapr/dapr/embed"
)

// findCode returns where a program has its machine code, or the zero value for other files.
func findCode(program []byte) embed.Code {
	r := bytes.NewReader(program)
	if f, err := elf.NewFile(r); err == nil && f.Section(".text") != nil {
		text := f.Section(".text")
		return embed.Code{Offset: int64(text.Offset), Size: int64(text.FileSize), ARM: f.Machine == elf.EM_AARCH64}
	}
	if f, err := macho.NewFile(r); err == nil && f.Section("__text") != nil {
		text := f.Section("__text")
		return embed.Code{Offset: int64(text.Offset), Size: int64(text.Size), ARM: f.Cpu == macho.CpuArm64}
	}
	if f, err := pe.NewFile(r); err == nil && f.Section(".text") != nil {
		text := f.Section(".text")
		return embed.Code{Offset: int64(text.Offset), Size: int64(text.Size), ARM: f.Machine == pe.IMAGE_FILE_MACHINE_ARM64}
	}
	return embed.Code{}
}
