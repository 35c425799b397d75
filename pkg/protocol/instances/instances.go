// Package instances lists the sidecars that run on this machine. Each sidecar
// writes a file into a shared directory and holds a lock on it while it runs. If the
// lock is free, the sidecar has ended, and the next reader removes the file.
package instances

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/environ"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

// Instance describes a running sidecar.
type Instance struct {
	AppID     string `json:"appId"`
	Namespace string `json:"namespace,omitempty"`
	// PID is the process ID of the sidecar.
	PID     int       `json:"pid"`
	Started time.Time `json:"started"`

	// Address is the host:port at which other sidecars reach this one.
	Address string `json:"address"`
	// Secret is what other sidecars must send with each call, or empty. Only the user
	// of the sidecar can read it here.
	Secret      string `json:"secret,omitempty"`
	HTTPPort    int    `json:"httpPort,omitempty"`
	GRPCPort    int    `json:"grpcPort,omitempty"`
	MetricsPort int    `json:"metricsPort,omitempty"`
	// AppPort is 0 if the app does not listen on a port.
	AppPort int `json:"appPort,omitempty"`
	// SocketDir is the directory of the unix domain sockets, if the API uses them instead
	// of ports.
	SocketDir      string `json:"socketDir,omitempty"`
	MetricsEnabled bool   `json:"metricsEnabled,omitempty"`
	// MaxBodySize and ReadBufferSize are in bytes.
	MaxBodySize    int64 `json:"maxBodySize,omitempty"`
	ReadBufferSize int64 `json:"readBufferSize,omitempty"`

	// Extended is the extended metadata of the sidecar, such as cliPID and appCommand.
	// PUT /v1.0/metadata/{key} changes it. Readers also get the values of WriteRecord here.
	Extended map[string]string `json:"extended,omitempty"`
	// Components lists the app's components, sorted by name.
	Components []Component `json:"components,omitempty"`
	// ActorStore is the id of the state store for actors. It is empty until the sidecar hosts actors or workflows.
	ActorStore string `json:"actorStore,omitempty"`
	// Settings is about the app's resources and Configuration.
	Settings Settings `json:"settings,omitzero"`
}

// Component is a component of a running sidecar.
type Component struct {
	Name    string `json:"name"`
	Type    string `json:"type"`
	Version string `json:"version"`
	// Open is true if the app can use the component.
	Open bool `json:"open"`
	// Problem is why the component, or its newest version, cannot be opened.
	Problem string `json:"problem,omitempty"`
}

// Starting is the Problem of a component, and its reason in health checks, until the first attempt to open it has ended.
const Starting = "starting"

// Folder returns the directory of the instance files in a runtime directory such as
// ~/.dapr.
func Folder(runtimeDir string) string { return filepath.Join(runtimeDir, "run") }

// RuntimeDir returns the directory .dapr in $DAPR_RUNTIME_PATH or, if that is not set,
// in the user's home directory. It returns "" if neither is known. System services and
// containers often have no variable for the home directory. Then the user's account
// names it.
func RuntimeDir(lookupEnv func(string) (string, bool)) string {
	if dir := runtimeDir(runtime.GOOS, lookupEnv); dir != "" {
		return dir
	}
	if account, err := user.Current(); err == nil && account.HomeDir != "" {
		return filepath.Join(account.HomeDir, ".dapr")
	}
	return ""
}

func runtimeDir(goos string, lookupEnv func(string) (string, bool)) string {
	for _, name := range []string{"DAPR_RUNTIME_PATH", environ.HomeVariable(goos)} {
		if dir, _ := lookupEnv(name); dir != "" {
			return filepath.Join(dir, ".dapr")
		}
	}
	return ""
}

// Registration is the entry of the calling process.
type Registration struct {
	path    string
	release func() error // gives back the lock
	mu      sync.Mutex
	inst    Instance
}

const (
	entrySuffix = ".json"
	lockSuffix  = ".lock"
)

// Register adds an entry that exists until Close or the end of the process. It
// creates the directory if necessary.
func Register(dir string, inst Instance) (*Registration, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create registry directory: %w", err)
	}
	path := filepath.Join(dir, fileName(inst))
	release, err := filelock.Acquire(path + lockSuffix)
	if err != nil {
		return nil, fmt.Errorf("register sidecar: %w", err)
	}
	r := &Registration{path: path, release: release, inst: inst}
	if err := r.write(); err != nil {
		return nil, errors.Join(fmt.Errorf("write registry entry: %w", err), r.Close())
	}
	return r, nil
}

// SetExtended sets one key of the extended metadata.
func (r *Registration) SetExtended(key, value string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inst.Extended = maps.Clone(r.inst.Extended)
	if r.inst.Extended == nil {
		r.inst.Extended = make(map[string]string)
	}
	r.inst.Extended[key] = value
	return r.write()
}

// SetComponents replaces the list of components.
func (r *Registration) SetComponents(all []Component) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inst.Components = all
	return r.write()
}

func (r *Registration) write() error {
	data, err := json.Marshal(r.inst)
	if err != nil {
		return err
	}
	return atomicfile.WriteTemporary(r.path+entrySuffix, data, 0o600)
}

// Close removes the entry.
func (r *Registration) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return remove(r.path, r.release)
}

func remove(path string, release func() error) error {
	removeRecord(path)
	err := atomicfile.Remove(path + entrySuffix)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, release())
}

// List returns the running sidecars, sorted by app ID and start time. It removes
// the files of sidecars that have ended. A missing directory is an empty list.
func List(dir string) ([]Instance, error) {
	defer removeRequests(dir)
	return list(dir, func(string) bool { return true })
}

// Find returns the running sidecars of one app in all namespaces.
func Find(dir, appID string) ([]Instance, error) {
	prefix := escape(appID) + "@"
	return list(dir, func(name string) bool { return strings.HasPrefix(name, prefix) })
}

// FindProcess returns the running sidecar with a process ID, or none. It reads no other entry.
func FindProcess(dir string, pid int) ([]Instance, error) {
	suffix := "@" + strconv.Itoa(pid)
	return list(dir, func(name string) bool { return strings.HasSuffix(name, suffix) })
}

// RemoveEnded removes the files of sidecars that have ended, as List does, but reads no entry.
func RemoveEnded(dir string) error {
	defer removeRequests(dir)
	names, records, err := entries(dir)
	removeOrphans(dir, records)
	for _, name := range names {
		alive(filepath.Join(dir, name))
	}
	return err
}

// Entry describes a sidecar that may have ended.
type Entry struct {
	// Path is the path of the entry's files without their extensions.
	Path string
	// Alive is true if the sidecar is running.
	Alive bool
	// Instance is empty if Err is set.
	Instance Instance
	// Err says why the entry could not be read.
	Err error
}

// Inspect returns all entries, sorted by name. Unlike List, it does not remove the
// entries of sidecars that have ended.
func Inspect(dir string) ([]Entry, error) {
	names, _, err := entries(dir)
	if err != nil {
		return nil, err
	}
	var all []Entry
	for _, name := range names {
		e := Entry{Path: filepath.Join(dir, name)}
		e.Alive = isHeld(e.Path)
		if _, err := os.Stat(e.Path + lockSuffix); err != nil {
			continue // another process has removed the entry
		}
		e.Instance, e.Err = read(e.Path)
		all = append(all, e)
	}
	return all, nil
}

// entries returns the names of all entries and of all records.
func entries(dir string) (names, records []string, err error) {
	files, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read registry directory: %w", err)
	}
	for _, f := range files {
		if name, isEntry := strings.CutSuffix(f.Name(), lockSuffix); isEntry {
			names = append(names, name)
		} else if name, isRecord := strings.CutSuffix(f.Name(), recordSuffix); isRecord {
			records = append(records, name)
		}
	}
	return names, records, nil
}

// read returns an error that wraps fs.ErrNotExist if the sidecar has not written
// its entry yet or has just removed it.
func read(path string) (Instance, error) {
	var inst Instance
	data, err := atomicfile.ReadFile(path + entrySuffix)
	if err != nil {
		return inst, fmt.Errorf("read registry entry: %w", err)
	}
	if err := json.Unmarshal(data, &inst); err != nil {
		return Instance{}, fmt.Errorf("registry entry %s: %w", path+entrySuffix, err)
	}
	inst.Extended = withRecord(path, inst.Extended)
	return inst, nil
}

func list(dir string, want func(name string) bool) ([]Instance, error) {
	names, records, err := entries(dir)
	if err != nil {
		return nil, err
	}
	removeOrphans(dir, records)
	var found []Instance
	for _, name := range names {
		path := filepath.Join(dir, name)
		if !want(name) || !alive(path) {
			continue
		}
		inst, err := read(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		found = append(found, inst)
	}
	slices.SortFunc(found, func(a, b Instance) int {
		if c := strings.Compare(a.AppID, b.AppID); c != 0 {
			return c
		}
		return a.Started.Compare(b.Started)
	})
	return found, nil
}

// alive reports whether the sidecar runs. If not, it removes the entry.
func alive(path string) bool {
	if isHeld(path) {
		return true
	}
	if release, ok := filelock.TryAcquire(path + lockSuffix); ok {
		_ = atomicfile.RemoveUnfinished(path + entrySuffix)
		_ = remove(path, release)
	}
	return false
}

func isHeld(path string) bool {
	held, err := filelock.Held(path + lockSuffix)
	return held && err == nil
}

func fileName(i Instance) string {
	return escape(i.AppID) + "@" + escape(i.Namespace) + "@" + strconv.Itoa(i.PID)
}

// escape turns an app ID into a file name without "@" and path separators.
func escape(s string) string {
	var b strings.Builder
	for _, c := range []byte(s) {
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '-', c == '_', c == '.':
			b.WriteByte(c)
		default:
			fmt.Fprintf(&b, "%%%02x", c)
		}
	}
	return b.String()
}
