package workflowcheck

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

const (
	formatVersion = 1
	// maxFile limits a saved history, and a file of a binary store, in bytes.
	maxFile = 128 << 20
)

// file is the JSON of a saved history. Events and Propagated are messages of durabletask-go, in protobuf's JSON.
type file struct {
	Version    int               `json:"formatVersion"`
	AppID      string            `json:"appID"`
	ID         string            `json:"instanceID"`
	Name       string            `json:"name"`
	Key        string            `json:"key,omitempty"`
	Status     string            `json:"runtimeStatus"`
	Created    time.Time         `json:"created"`
	Events     []json.RawMessage `json:"events"`
	Propagated json.RawMessage   `json:"propagatedHistory,omitempty"`
}

// fileName returns a name that is valid on every system, and differs for different instances even if case is ignored.
func fileName(appID, id string) string {
	readable := strings.Map(func(c rune) rune {
		if c >= 'a' && c <= 'z' || c >= '0' && c <= '9' || c == '-' {
			return c
		}
		return '_'
	}, strings.ToLower(id))
	sum := sha256.Sum256([]byte(appID + "\x00" + id))
	return fmt.Sprintf("%.40s-%x.json", strings.TrimLeft(readable, "-"), sum[:8])
}

// Save writes each history to a file that only the user can read, and returns their number. It replaces the earlier
// file of an instance, and leaves all others. An instance that the sidecar cannot read goes to warn, and is left out.
func Save(ctx context.Context, s Source, dir string, warn func(format string, args ...any)) (int, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return 0, err
	}
	var saved atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(atOnce)
	for _, i := range s.Instances {
		group.Go(func() error {
			switch err := save(ctx, s.AppID, i, dir); {
			case err == nil:
				saved.Add(1)
			case sidecarapi.ErrorCode(err) == "":
				return fmt.Errorf("save the instance %q: %w", i.ID, err)
			default:
				warn("The instance %q is not saved: %v", i.ID, err)
			}
			return nil
		})
	}
	err := group.Wait()
	return int(saved.Load()), err
}

func save(ctx context.Context, appID string, i Instance, dir string) error {
	h, err := i.Read(ctx)
	if err != nil {
		return err
	}
	f := file{Version: formatVersion, AppID: appID, ID: i.ID, Name: i.Name, Key: i.Key, Status: i.Status, Created: i.Created, Events: make([]json.RawMessage, len(h.Events))}
	for n, e := range h.Events {
		if f.Events[n], err = protojson.Marshal(e); err != nil {
			return err
		}
	}
	if h.Propagated != nil {
		if f.Propagated, err = protojson.Marshal(h.Propagated); err != nil {
			return err
		}
	}
	data, err := json.MarshalIndent(f, "", " ")
	if err != nil {
		return err
	}
	if len(data) >= maxFile {
		return fmt.Errorf("its history has more than %d MiB: leave it out with a filter", maxFile>>20)
	}
	return atomicfile.WriteTemporary(filepath.Join(dir, fileName(appID, i.ID)), append(data, '\n'), 0o600)
}

// FromFolder selects saved instances. appID may be empty if all belong to one app. It is an error if none is selected,
// because a check of nothing would always pass.
func FromFolder(dir, appID string, q workflowapi.Query) (Source, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return Source{}, err
	}
	s := Source{AppID: appID}
	for _, entry := range entries {
		if !strings.EqualFold(filepath.Ext(entry.Name()), ".json") || yamlfile.IsLeftover(entry.Name()) {
			continue
		}
		path := filepath.Join(dir, entry.Name())
		f, err := readFile(path)
		if err != nil {
			return s, err
		}
		if s.AppID = cmp.Or(s.AppID, f.AppID); f.AppID != s.AppID && appID == "" {
			return s, fmt.Errorf("%s has histories of the apps %s and %s: choose one with --app-id", dir, s.AppID, f.AppID)
		}
		if f.AppID == s.AppID && f.matches(q) {
			s.Instances = append(s.Instances, Instance{
				workflowapi.Instance{ID: f.ID, Name: f.Name, Key: f.Key, Status: f.Status, Created: f.Created},
				func(context.Context) (History, error) { return readHistory(path) },
			})
		}
	}
	if len(s.Instances) == 0 {
		return s, fmt.Errorf("%s has no saved history that matches: write some with --save, or check --app-id and the filters", dir)
	}
	slices.SortStableFunc(s.Instances, func(a, b Instance) int { return a.Created.Compare(b.Created) })
	if q.Limit > 0 {
		s.Instances = s.Instances[max(0, len(s.Instances)-q.Limit):]
	}
	s.Files, err = savedFilesIn(dir, s.AppID).open()
	return s, err
}

func (f *file) matches(q workflowapi.Query) bool {
	return (q.Name == "" || q.Name == f.Name) && (len(q.Statuses) == 0 || slices.Contains(q.Statuses, f.Status)) &&
		(q.Key == "" || q.Key == f.Key) && strings.HasPrefix(f.ID, q.IDPrefix) &&
		(q.CreatedAfter.IsZero() || f.Created.After(q.CreatedAfter)) && (q.CreatedBefore.IsZero() || f.Created.Before(q.CreatedBefore))
}

func readFile(path string) (*file, error) {
	if info, err := os.Stat(path); err != nil {
		return nil, err
	} else if !info.Mode().IsRegular() || info.Size() > maxFile {
		return nil, fmt.Errorf("%s is not a regular file of at most %d MiB: remove it from the directory", path, maxFile>>20)
	}
	in, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	data, err := io.ReadAll(io.LimitReader(in, maxFile))
	if err != nil {
		return nil, err
	}
	if data, err = textfile.Decode(data); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	f := new(file)
	err = json.Unmarshal(data, f)
	switch {
	case f.Version > formatVersion:
		return nil, fmt.Errorf("%s has the format version %d, and this program reads version %d: upgrade dapr", path, f.Version, formatVersion)
	case err == nil && (f.Version < 1 || f.ID == ""):
		err = errors.New("it lacks formatVersion or instanceID")
	case err == nil:
		err = security.CheckAppID(f.AppID)
	}
	if err != nil {
		return nil, errNoHistory(path, err)
	}
	return f, nil
}

func readHistory(path string) (h History, err error) {
	f, err := readFile(path)
	if err != nil {
		return h, err
	}
	decoder := protojson.UnmarshalOptions{DiscardUnknown: true}
	for n, text := range f.Events {
		h.Events = append(h.Events, new(protos.HistoryEvent))
		if err := decoder.Unmarshal(text, h.Events[n]); err != nil {
			return h, errNoHistory(path, fmt.Errorf("event %d: %w", n, err))
		}
	}
	if p := workflowhistory.ProgressOf(h.Events); p.Started == nil && p.Ended == nil {
		return h, errNoHistory(path, errors.New("it has no event executionStarted"))
	}
	if f.Propagated != nil {
		h.Propagated = new(protos.PropagatedHistory)
		if err := decoder.Unmarshal(f.Propagated, h.Propagated); err != nil {
			return h, errNoHistory(path, fmt.Errorf("propagatedHistory: %w", err))
		}
	}
	return h, nil
}

func errNoHistory(path string, why error) error {
	return fmt.Errorf("%s is not a history that --save has written, so remove it from the directory: %w", path, why)
}
