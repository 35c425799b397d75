// Package testworld runs a command against apps that have a runtime folder, a local service and ports of their own.
// It is the work of "dapr test".
package testworld

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/hyperdapr/dapr/pkg/cli/internal/testtime"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/install"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

// world is the folder and the local service of a test run.
type world struct {
	// folder contains the runtime folder.
	folder  string
	layout  layout.Layout
	keep    bool
	session *process.Session
	api     *testapi.World
	// footprint marks all processes of the world.
	footprint  process.Footprint
	supervisor *process.Supervisor
	unlock     func() error
	// reserved keeps other worlds from choosing the ports of this one.
	reserved []io.Closer

	// service and serviceCmd are the process of the local service.
	service    *process.Process
	serviceCmd *exec.Cmd
	// broker is the host:port of its broker.
	broker, brokerKey string
	// servers has the kind of each of its other servers, by port.
	servers map[int]string
}

// create makes the folder. Unless it is kept, the watchdog removes it if this process is killed. Call close.
func create(o *Options, session *process.Session) (_ *world, err error) {
	w := &world{keep: o.Keep, session: session, servers: make(map[int]string)}
	defer func() {
		if err != nil {
			err = errors.Join(err, w.close(context.Background()))
		}
	}()
	temporary, err := filepath.Abs(os.TempDir())
	if err == nil {
		w.folder, err = os.MkdirTemp(temporary, testtime.Prefix)
	}
	if err != nil {
		return nil, fmt.Errorf("create the folder of the test run: %w", err)
	}
	w.layout = layout.Layout{Root: filepath.Join(w.folder, layout.FolderName)}
	w.footprint = process.NewFootprint(w.layout.Instances(), 0, nil)
	if !w.keep {
		w.footprint.Temporary = w.folder
	}
	if w.supervisor, err = process.NewSupervisor(w.footprint, w.session); err != nil {
		return nil, err
	}
	if err := w.claim(); err != nil {
		return nil, err
	}
	if err := install.Borrow(w.layout, o.Apps[0].Layout); err != nil {
		return nil, err
	}
	w.api, err = testapi.Create(filepath.Join(w.folder, testtime.Folder))
	return w, err
}

// close ends the local service, and removes the folder unless it is kept.
func (w *world) close(ctx context.Context) error {
	var errs []error
	if w.api != nil {
		w.api.Close()
	}
	if w.service != nil {
		errs = append(errs, w.stopService(ctx))
	}
	for _, port := range w.reserved {
		errs = append(errs, port.Close())
	}
	if w.unlock != nil { // first, because Windows removes no open file
		errs = append(errs, w.unlock())
	}
	if !w.keep {
		errs = append(errs, os.RemoveAll(w.folder))
	}
	if w.supervisor != nil {
		errs = append(errs, w.supervisor.Close())
	}
	return errors.Join(errs...)
}
