package testworld

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// ownerInterval is the time between two checks whether the process of an owner still runs.
const ownerInterval = 200 * time.Millisecond

// errGivenBack is the cause of the context of an environment that has been given back.
var errGivenBack = errors.New("the environment has been given back")

// owner is the test or the shell that has asked for an environment. The environment lasts until the owner gives it back,
// or the owner's process ends.
type owner struct {
	// pid is 0 if the owner has named no process.
	pid int
	// sendVariables passes the variables to the owner when the apps are ready. gotVariables tells that it was called.
	sendVariables func(variables map[string]string)
	gotVariables  bool
	// gotReport tells that the owner has sent DELETE /environment, and printsReport that it prints the response.
	gotReport    atomic.Bool
	printsReport bool

	once sync.Once
	// givenBack is closed by giveBack, after it has set wantsReport.
	givenBack   chan struct{}
	wantsReport bool
}

func newOwner(pid int, sendVariables func(map[string]string)) *owner {
	return &owner{pid: pid, sendVariables: sendVariables, givenBack: make(chan struct{})}
}

// giveBack makes the environment end, and does not wait for that. Only the first call counts.
func (o *owner) giveBack(wantsReport bool) {
	o.once.Do(func() {
		o.wantsReport = wantsReport
		close(o.givenBack)
	})
}

// waitUntilDone returns when the environment is given back, or ctx ends. If the owner's process ends, it gives the
// environment back for the owner.
func (o *owner) waitUntilDone(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-o.givenBack:
			return
		case <-time.After(ownerInterval):
			if processEnded(o.pid) {
				o.giveBack(true)
			}
		}
	}
}

// processEnded reports whether pid names a process that does not run. The pid 0 names none.
func processEnded(pid int) bool { return pid > 0 && !process.Alive(pid) }

// serveOwner sends the variables to the owner, and waits until ctx ends.
func (e *environment) serveOwner(ctx context.Context) error {
	if e.isFirst {
		file := filepath.Join(e.directory, addressFile)
		if err := e.writeAddress(file); err != nil {
			return err
		}
		defer os.Remove(file) // The directory may be kept.
	}
	e.owner.gotVariables = true
	env := e.commandEnv()
	e.owner.sendVariables(changedVariables(e.opts.Env, env))
	for {
		select {
		case err := <-e.apps.Failed:
			e.opts.Warn("%v", err)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// returnRequest is the body of DELETE /environment.
type returnRequest struct {
	// Passed tells that no report is needed.
	Passed bool `json:"passed"`
}

// serveDelete serves DELETE /environment. It gives the environment back, and returns its report when it has ended.
func (e *environment) serveDelete(in returnRequest) (any, error) {
	if e.owner == nil {
		return nil, fmt.Errorf(`%w: this environment ends with the command of "dapr test": `+
			`send the request to the %s that POST /environments or "dapr test up" has returned`, errConflict, URLEnv)
	}
	// The response repeats these warnings, because nobody reads those of "dapr test up". Their file ends with the directory.
	refused := refusedURLs(e.testMode)
	e.owner.gotReport.Store(true)
	e.owner.giveBack(!in.Passed)
	<-e.ended
	report := reportText(e.finalReport) + reportText(refused)
	if e.finalErr != nil {
		return nil, fmt.Errorf("%w%s", e.finalErr, report)
	}
	return map[string]string{"report": strings.TrimSpace(report)}, nil
}

// addressFile lets "dapr test down" find the environment of "dapr test up". It has an addressRecord, and is in the
// environment's directory, which only the user can read.
const addressFile = "address.json"

type addressRecord struct {
	Version int    `json:"version"`
	Owner   int    `json:"owner"`
	URL     string `json:"url"`
	Token   string `json:"token"`
}

func (e *environment) writeAddress(file string) error {
	text, err := json.Marshal(addressRecord{Version: recordVersion, Owner: e.owner.pid, URL: e.api.url, Token: e.api.token})
	if err != nil {
		return err
	}
	return atomicfile.WriteTemporary(file, text, 0o600)
}

// OwnedBy returns URLEnv and TokenEnv, as NAME=VALUE, for each running environment that has this Options.Owner.
func OwnedBy(owner int) (all [][]string) {
	for _, directory := range environmentDirs(os.TempDir()) {
		var a addressRecord
		if err := readJSONFile(filepath.Join(directory, addressFile), &a); err != nil {
			continue
		}
		if a.Version == recordVersion && a.Owner == owner {
			all = append(all, []string{URLEnv + "=" + a.URL, TokenEnv + "=" + a.Token})
		}
	}
	return all
}
