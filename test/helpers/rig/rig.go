// Package rig starts sidecars and the services that they need, for tests.
package rig

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/programs"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// Deadline is how long a test waits for something.
const Deadline = eventually.Limit

// These are the names of two more builds of daprd, for Program.
const (
	// DaprdWithAll has daprd-all in its directory.
	DaprdWithAll = "daprd with daprd-all"
	// PlainDaprd never has the race detector, which needs much memory.
	PlainDaprd = "daprd without the race detector"
)

// builds return the paths of the programs. Each is built when a test first needs it.
var builds = map[string]func() (string, error){
	"dapr":         lazily(programs.Build, "./cmd/dapr", "./cmd/daprd", "./cmd/controlplane"),
	"daprd":        lazily(programs.Build, "./cmd/daprd"),
	"daprd-all":    lazily(programs.Build, "./cmd/daprd-all"),
	"controlplane": lazily(programs.Build, "./cmd/controlplane"),
	DaprdWithAll:   lazily(programs.Build, "./cmd/daprd", "./cmd/daprd-all"),
	PlainDaprd:     lazily(programs.BuildPlain, "./cmd/daprd"),
}

// lazily returns the program of the first package.
func lazily(build func(string, ...string) (string, error), packages ...string) func() (string, error) {
	return sync.OnceValues(func() (string, error) {
		dir, err := build(moduleRoot(), packages...)
		return filepath.Join(dir, filepath.Base(packages[0])), err
	})
}

// moduleRoot returns the nearest directory with go.mod above the test's.
func moduleRoot() string {
	dir, _ := os.Getwd() // without it, the build says what is missing
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			break
		}
	}
	return dir
}

// Program returns the path of dapr, daprd, daprd-all or controlplane. An absolute path stands for itself. A test that
// needs daprd-all is skipped in a run that does not build it.
func Program(t *testing.T, name string) string {
	t.Helper()
	if filepath.IsAbs(name) {
		return name
	}
	require.Contains(t, builds, name)
	if name == "daprd-all" || name == DaprdWithAll {
		tier.Full(t, "needs daprd-all")
	}
	path, err := builds[name]()
	require.NoError(t, err)
	return path
}

// Next returns the next value of the channel.
func Next[T any](t *testing.T, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(Deadline):
		t.Fatal("nothing arrives")
	}
	return value
}
