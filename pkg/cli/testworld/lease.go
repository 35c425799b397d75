package testworld

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/internal/testtime"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

const (
	// ownerInterval is the time between two looks at the owner of an environment.
	ownerInterval = 200 * time.Millisecond
	// addressFile has an addressRecord. It is in the folder of an environment of Options.Up, which only the user can read.
	addressFile = "address.json"
)

// errReturned is the cause of the context of an environment that has been given back.
var errReturned = errors.New("the environment has been given back")

// lease is the use of an environment that has no command. It lasts until the environment is given back, or its owner ends.
type lease struct {
	// owner is a process, or 0.
	owner int
	ready func(variables map[string]string)
	// used tells that ready was called.
	used bool

	once sync.Once
	// returned is closed by giveBack, after it has set wantsReport.
	returned    chan struct{}
	wantsReport bool

	// ended is closed when nothing of the environment is left. Then report and err are valid.
	ended  chan struct{}
	report []Section
	err    error
}

func newLease(owner int, ready func(map[string]string)) *lease {
	return &lease{owner: owner, ready: ready, returned: make(chan struct{}), ended: make(chan struct{})}
}

// giveBack begins the end of the environment. Only the first call counts.
func (l *lease) giveBack(wantsReport bool) {
	l.once.Do(func() {
		l.wantsReport = wantsReport
		close(l.returned)
	})
}

// await returns when the lease is over, or ctx ends.
func (l *lease) await(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.returned:
			return
		case <-time.After(ownerInterval):
			if l.owner > 0 && !process.Alive(l.owner) {
				l.giveBack(true)
			}
		}
	}
}

// lend hands out the variables, and waits until ctx ends.
func (r *testRun) lend(ctx context.Context) error {
	if r.first {
		text, err := json.Marshal(addressRecord{Version: recordVersion, Owner: r.lease.owner, URL: r.control.url, Token: r.control.token})
		if err == nil {
			err = atomicfile.WriteTemporary(filepath.Join(r.folder, addressFile), text, 0o600)
		}
		if err != nil {
			return err
		}
		defer os.Remove(filepath.Join(r.folder, addressFile)) // the folder may be kept
	}
	r.lease.used = true
	r.lease.ready(changedVariables(r.o.Env, r.commandEnv()))
	for {
		select {
		case err := <-r.group.Failed:
			r.o.Warn("%v", err)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// ownVariables describe the sidecar of the command.
var ownVariables = []string{"APP_ID", "APP_PROTOCOL", "DAPR_HTTP_PORT", "DAPR_GRPC_PORT", "DAPR_METRICS_PORT", OuterPathEnv}

// changedVariables returns what a process with the variables before must change to get those after. An empty value
// removes a variable. The result has those that describe an environment even if they stay the same.
func changedVariables(before, after []string) map[string]string {
	// With the marker, the user's shell would pass it on, and its programs would be ended with the environment.
	_, before = process.TakeMarker(before)
	_, after = process.TakeMarker(after)
	changed := make(map[string]string)
	for _, entry := range slices.Concat(before, after) {
		name, _, _ := strings.Cut(entry, "=")
		value := process.Lookup(after, name)
		describes := slices.Contains(ownVariables, name) || len(withoutOuter([]string{entry})) == 0
		if name != "PYTHONUNBUFFERED" && (describes || value != process.Lookup(before, name)) {
			changed[name] = value
		}
	}
	return changed
}

// returnRequest is the body of DELETE /environment.
type returnRequest struct {
	// Passed tells that no report is needed.
	Passed bool `json:"passed"`
}

// takeBack ends the environment, and answers with its report when nothing of it is left.
func (r *testRun) takeBack(in returnRequest) (any, error) {
	if r.lease == nil {
		return nil, fmt.Errorf(`%w: this environment ends with the command of "dapr test": `+
			`send the request to the %s that POST /environments or "dapr test up" has returned`, errConflict, URLEnv)
	}
	invoked := invokedURLs(r.api) // nobody reads the warnings of "dapr test up"
	r.lease.giveBack(!in.Passed)
	<-r.lease.ended
	if r.lease.err != nil {
		return nil, fmt.Errorf("%w%s", r.lease.err, textOf(r.lease.report)+textOf(invoked))
	}
	return map[string]string{"report": strings.TrimSpace(textOf(r.lease.report) + textOf(invoked))}, nil
}

type addressRecord struct {
	Version int    `json:"version"`
	Owner   int    `json:"owner"`
	URL     string `json:"url"`
	Token   string `json:"token"`
}

// OwnedBy returns URLEnv and TokenEnv, as NAME=VALUE, for each running environment that has this Options.Owner.
func OwnedBy(owner int) (all [][]string) {
	for _, folder := range ownFolders(os.TempDir()) {
		var a addressRecord
		if text, err := os.ReadFile(filepath.Join(folder, addressFile)); err == nil && json.Unmarshal(text, &a) == nil && a.Version == recordVersion && a.Owner == owner {
			all = append(all, []string{URLEnv + "=" + a.URL, TokenEnv + "=" + a.Token})
		}
	}
	return all
}

// OuterPathEnv has the user's runtime path, which DAPR_RUNTIME_PATH hides from the users of an environment.
const OuterPathEnv = "DAPR_TEST_OUTER_PATH"

// OuterPath returns the user's runtime path if env has the variables of an environment, which may have ended, or else "".
func OuterPath(env []string) string {
	if !strings.HasPrefix(filepath.Base(process.Lookup(env, "DAPR_RUNTIME_PATH")), testtime.Prefix) {
		return ""
	}
	return process.Lookup(env, OuterPathEnv)
}

// Leave returns what a process must change in env to leave an environment. An empty value removes a variable.
func Leave(env []string) map[string]string {
	changed := make(map[string]string)
	if outer := OuterPath(env); outer != "" {
		for name := range changedVariables(env, env) {
			changed[name] = ""
		}
		changed["DAPR_RUNTIME_PATH"] = outer
	}
	return changed
}
