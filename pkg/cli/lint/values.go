package lint

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/valuecheck"
)

// This file adds the values that a sidecar rejects to the result. The CLI has no drivers, so
// it asks its daprd, which it does not install for that.

// timeout limits the check of all resources.
const timeout = 2 * time.Minute

// AddRejectedValues checks the resources in which lint has found no error. Its error means that their values were not checked.
func AddRejectedValues(ctx context.Context, result *Result, l layout.Layout, source install.Source) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	sound := slices.DeleteFunc(slices.Clone(result.Read), func(r resource.Resource) bool {
		return slices.ContainsFunc(result.Mistakes, func(m *resource.Error) bool {
			h := r.Head()
			return !m.Harmless && m.File == h.Source.File && m.Kind == h.Kind && m.Name == h.Name()
		})
	})
	mistakes, err := valuecheck.Check(ctx, sound, programs{l, source}.ask)
	if err != nil {
		return fmt.Errorf("the values of settings were not checked: %w", err)
	}
	result.Mistakes = append(result.Mistakes, mistakes...)
	slices.SortStableFunc(result.Mistakes, func(a, b *resource.Error) int { return cmp.Or(strings.Compare(a.File, b.File), a.Line-b.Line) })
	return nil
}

// programs are those inside the CLI, or else those beside it or in the runtime directory.
type programs struct {
	layout layout.Layout
	source install.Source
}

// ask implements valuecheck.Sidecar.
func (p programs) ask(ctx context.Context, requests []valuecheck.Request) (responses []string, err error) {
	name := layout.Daprd
	if runtime.GOOS != "windows" && slices.ContainsFunc(requests, valuecheck.Request.OnlyInAll) { // there, daprd has all drivers
		name = layout.DaprdAll
	}
	input, err := json.Marshal(requests)
	if err != nil {
		return nil, err
	}
	cmd, release, err := p.command(ctx, name)
	if err != nil {
		return nil, err
	}
	defer release()
	var stderr bytes.Buffer
	cmd.Args = append(cmd.Args, valuecheck.Flag)
	cmd.Env = []string{} // the variables of this machine say nothing about those of a sidecar
	cmd.Stdin = bytes.NewReader(input)
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil {
		reason, _, _ := strings.Cut(stderr.String(), "\n")
		return nil, fmt.Errorf("run %s: %s", name, cmp.Or(reason, cmp.Or(ctx.Err(), err).Error()))
	}
	output = bytes.TrimSpace(output)
	if err := json.Unmarshal(output[bytes.LastIndexByte(output, '\n')+1:], &responses); err != nil {
		return nil, fmt.Errorf("read the response of %s: %w", name, err)
	}
	return responses, nil
}

// command returns a command without arguments. The caller must call release after it has ended.
func (p programs) command(ctx context.Context, name string) (cmd *exec.Cmd, release func(), err error) {
	if path, ok := install.FindCurrent(p.layout, p.source, name); ok { // unpacking would take most of the time of a check
		return exec.CommandContext(ctx, path), func() {}, nil
	}
	content, err := embed.Open(p.source.Payload, name)
	if err == nil {
		defer content.Close()
		return unpack(ctx, name, content)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	if _, err := embed.ReadManifest(p.source.Payload); err == nil { // FindDaprd would install the other programs
		return nil, nil, fmt.Errorf("this dapr was built without %s", name)
	}
	daprd, err := install.FindDaprd(ctx, p.layout, p.source)
	if err != nil {
		return nil, nil, err
	}
	return exec.CommandContext(ctx, filepath.Join(filepath.Dir(daprd), layout.ExecutableName(name))), func() {}, nil
}
