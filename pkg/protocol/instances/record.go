package instances

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// The keys that "dapr run" adds to the extended metadata of its sidecar. Tools read them from the
// metadata API.
const (
	KeyCLIPID     = "cliPID"
	KeyAppPID     = "appPID"
	KeyAppCommand = "appCommand"
	KeyAppLog     = "appLogPath"
	KeySidecarLog = "daprdLogPath"
	KeyRunFile    = "runTemplatePath"
	KeyRunName    = "runTemplateName"
	// KeyAppExitCode replaces KeyAppPID while an app that has exited waits for its next start.
	KeyAppExitCode = "appExitCode"
	// KeyRestart is the number of the last request of "dapr restart" after which the app has come up or exited.
	KeyRestart = "appRestart"
	// KeyCLIStays is set if the CLI must outlive a stop of its apps, as "dapr test" does.
	KeyCLIStays = "cliStays"
	// KeyGrace is the time for each step of the run's end, such as "30s". It is missing for the default.
	KeyGrace = "gracePeriod"
)

// Grace returns the value of KeyGrace, or 0.
func (i Instance) Grace() time.Duration {
	grace, _ := time.ParseDuration(i.Extended[KeyGrace])
	return grace
}

// AppExitCode returns the exit code of an app that has exited and waits for its next start.
func (i Instance) AppExitCode() (code int, exited bool) {
	code, err := strconv.Atoi(i.Extended[KeyAppExitCode])
	return code, err == nil
}

const (
	recordSuffix  = ".run"
	recordVersion = 1
)

// record is a file beside the entry of a sidecar. Only the program that has started the sidecar writes
// it, and only the sidecar writes the entry, so neither needs a lock.
type record struct {
	Version  int               `json:"version"`
	Extended map[string]string `json:"extended"`
}

// WriteRecord replaces what the starter of a sidecar adds to its extended metadata. The values exist as
// long as the entry. It returns an error if no sidecar with this process id is registered.
func WriteRecord(dir string, pid int, extended map[string]string) error {
	names, _, err := entries(dir)
	if err != nil {
		return err
	}
	data, err := json.Marshal(record{recordVersion, extended})
	if err != nil {
		return err
	}
	for _, name := range names {
		if path := filepath.Join(dir, name); strings.HasSuffix(name, "@"+strconv.Itoa(pid)) && isHeld(path) {
			return atomicfile.WriteTemporary(path+recordSuffix, data, 0o600)
		}
	}
	return fmt.Errorf("the sidecar (pid %d) has no entry in %s", pid, dir)
}

// WithRecord returns the extended metadata with the values of WriteRecord for the keys that it lacks.
func (r *Registration) WithRecord(extended map[string]string) map[string]string {
	return withRecord(r.path, extended)
}

// withRecord ignores a record that it cannot read: the sidecar can be listed and stopped without it.
func withRecord(path string, extended map[string]string) map[string]string {
	var r record
	data, err := atomicfile.ReadFile(path + recordSuffix)
	if err != nil || json.Unmarshal(data, &r) != nil || r.Version != recordVersion || r.Extended == nil {
		return extended
	}
	maps.Copy(r.Extended, extended)
	return r.Extended
}

// removeRecord may fail: the next reader of the registry tries again.
func removeRecord(path string) {
	_ = atomicfile.RemoveUnfinished(path + recordSuffix)
	_ = atomicfile.Remove(path + recordSuffix)
}

// removeOrphans removes the records that have outlived their entries: those that were written while
// the sidecar ended, and those of sidecars that do not know records.
func removeOrphans(dir string, records []string) {
	for _, name := range records {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path + lockSuffix); errors.Is(err, fs.ErrNotExist) {
			removeRecord(path)
		}
	}
}
