// Package recording keeps the answers of models, MCP servers and HTTPEndpoints for "dapr test --record", and finds them
// for --replay. Each distinct request has a file, so that runs of single tests, and branches, add to a directory without
// conflicts. docs/reference/mocks.md describes the files.
package recording

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// maxTotal limits the files of a directory, and the exchanges that a run keeps until its end, in bytes.
const maxTotal = 256 << 20

// Folder has the recordings of one run. It is safe for concurrent use.
type Folder struct {
	path    string
	records bool
	// entries has the files by the name of their resource. Only Save changes it.
	entries map[string][]*entry

	mu       sync.Mutex
	secrets  secrets
	sessions []*Session
	size     int
}

// entry is a file of a Folder.
type entry struct {
	file
	path string
	// lines holds the normalized request line by line, and literal the canonical request.
	lines, literal []string
}

// Open reads a directory. To record, it creates the directory if that is missing. The error names every damaged file.
func Open(path string, record bool) (*Folder, error) {
	f := &Folder{path: path, records: record, entries: make(map[string][]*entry), secrets: make(secrets)}
	if record {
		if err := checkWritable(path); err != nil {
			return nil, fmt.Errorf("the recording cannot be written: %w", err)
		}
	}
	_, dirs, err := yamlfile.List(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there is no recording in %s: make one with --record", path)
	}
	errs, total := []error{err}, 0
	for _, dir := range dirs {
		files, _, err := yamlfile.List(dir)
		errs = append(errs, err)
		for _, name := range files {
			size, err := f.read(name)
			if err != nil {
				errs = append(errs, fmt.Errorf("%s is no valid recording, so repair it, or move it out of this directory, which is only for recordings: %w", name, err))
			}
			if total += size; total > maxTotal {
				return nil, fmt.Errorf("the recordings in %s have more than %d MiB: split them into several directories", path, maxTotal>>20)
			}
		}
	}
	return f, errors.Join(errs...)
}

// checkWritable finds out before the tests, whose calls may cost money, whether their answers can be saved.
func checkWritable(path string) error {
	if err := os.MkdirAll(path, 0o777); err != nil {
		return err
	}
	probe, err := os.MkdirTemp(path, ".probe")
	if err != nil {
		return err
	}
	return os.Remove(probe)
}

func (f *Folder) read(path string) (size int, _ error) {
	text, err := textfile.Read(path)
	if err != nil {
		return 0, textfile.Cause(err)
	}
	content, err := parse(text)
	if err == nil {
		f.entries[content.Name] = append(f.entries[content.Name], &entry{content, path, linesOf(normal(content.Request)), linesOf(canonical(content.Request))})
	}
	return len(text), err
}

// Records reports whether the run records. Otherwise it replays.
func (f *Folder) Records() bool { return f.records }

// Hide keeps the credentials in a setting, a header or a variable out of the files. With always, the whole value is one,
// whatever its name is.
func (f *Folder) Hide(name, value string, always bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.secrets.addSetting(name, value); always {
		f.secrets.add(value)
	}
}

// find returns the file for a request with its normal lines, or nil. A file that matches as it is written comes first: the
// release that wrote it may have known fewer names of credentials, and so have told requests apart by their values.
func (f *Folder) find(name string, q testapi.Question, lines []string) *entry {
	if e := bestMatch(f.entries[name], linesOf(canonical(q)), func(e *entry) []string { return e.literal }); e != nil {
		return e
	}
	return bestMatch(f.entries[name], lines, func(e *entry) []string { return e.lines })
}

// bestMatch returns the entry whose pattern matches the lines, or nil. Of several, the one that leaves the least to
// wildcards applies.
func bestMatch(entries []*entry, lines []string, pattern func(*entry) []string) (best *entry) {
	most := -1
	for _, e := range entries {
		if !slices.EqualFunc(pattern(e), lines, matchesLine) {
			continue
		}
		if n := len(strings.ReplaceAll(strings.Join(pattern(e), ""), wildcard, "")); n > most {
			best, most = e, n
		}
	}
	return best
}

// Session is the part of one environment in a run. It is safe for concurrent use.
type Session struct {
	dir         *Folder
	environment string

	// The lock of the directory guards these. calls is for recording, and served for replaying.
	calls  []call
	served map[*entry]int
}

type call struct {
	name string
	testapi.Exchange
}

// Session returns a new session for an environment, whose name may be empty.
func (f *Folder) Session(environment string) *Session {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := &Session{dir: f, environment: environment, served: make(map[*entry]int)}
	f.sessions = append(f.sessions, s)
	return s
}

// Record keeps an exchange with a resource for Save. The error says why it cannot. The app waits for it, so all
// work on the texts is left to Save.
func (s *Session) Record(name string, x testapi.Exchange) error {
	size := len(x.Response.Body) + len(strings.Join(linesOf(x.Question), ""))
	f := s.dir
	f.mu.Lock()
	defer f.mu.Unlock()
	switch encodings := x.Question.Header.Get("Content-Encoding") + x.Response.Headers["content-encoding"]; {
	case x.Lost != "":
	case strings.ReplaceAll(encodings, "identity", "") != "":
		x.Lost = "a body is compressed, so credentials in it cannot be found"
	case f.size+size > maxTotal:
		x.Lost = fmt.Sprintf("the run has recorded %d MiB, which is the limit", maxTotal>>20)
	default:
		f.size += size
		s.calls = append(s.calls, call{name, x})
		return nil
	}
	return fmt.Errorf("a call of %s is not recorded, because %s", name, x.Lost)
}

// Replay returns the next response to a request. When there is none left, it repeats the last. The error for a request
// that was not recorded shows its difference from the nearest one, in lines that are safe to print.
func (s *Session) Replay(name string, q testapi.Question) (testapi.Response, error) {
	f, lines := s.dir, linesOf(normal(q))
	e := f.find(name, q, lines)
	if e == nil {
		return testapi.Response{}, f.notRecorded(name, q, lines)
	}
	// A test that runs alone, or under another name, gets the responses of the first environment.
	responses := e.of(s.environment)
	if len(responses) == 0 {
		responses = e.of(e.Responses[0].Environment)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	s.served[e]++
	return responses[min(s.served[e], len(responses))-1].sent(), nil
}

// of returns the responses that an environment has got.
func (e *entry) of(environment string) []response {
	return slices.DeleteFunc(slices.Clone(e.Responses), func(r response) bool { return r.Environment != environment })
}

func (f *Folder) notRecorded(name string, q testapi.Question, lines []string) error {
	known := make(secrets)
	known.addExchange(testapi.Exchange{Question: q})
	hider := known.replacer()
	for i, line := range lines {
		lines[i] = hider.Replace(line)
	}
	text := printable.Sprintf("this request for %s was not recorded: run the test with --record %s. ", name, f.path)
	var recorded []string
	if e := nearest(f.entries[name], lines); e != nil {
		text += printable.Sprintf("It (+) differs from the nearest one (-), in %s:", filepath.ToSlash(e.path))
		recorded = e.lines
	} else {
		text += "Nothing is recorded for this name. The request is:"
	}
	for _, line := range difference(recorded, lines) {
		text += "\n" + printable.Line(line)
	}
	return errors.New(text)
}
