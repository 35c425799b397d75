package recording

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// Save writes what the sessions have recorded, and returns a sentence about that. Call it once, after they have ended: only
// then are all credentials known. It removes no file, and changes an old one only if the tests have passed, and not from
// a success to a failure.
func (f *Folder) Save(passed bool) (summary string, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var added, changed, same int
	var kept []string
	var errs []error
	for e, fresh := range f.collect() {
		next := e.file
		next.Responses = merge(e, fresh)
		isNew := len(e.Responses) == 0
		switch {
		case reflect.DeepEqual(next.Responses, e.Responses):
			same++
			continue
		case !isNew && (!passed || lostSuccess(e, fresh)):
			kept = append(kept, e.path)
			continue
		}
		switch err := write(e.path, next); {
		case err != nil:
			errs = append(errs, fmt.Errorf("save the recording %s: %w", e.path, err))
		case isNew:
			added++
		default:
			changed++
		}
	}
	summary = fmt.Sprintf("Recorded in %s: %d new, %d changed and %d unchanged requests.", f.path, added, changed, same)
	if len(kept) > 0 {
		slices.Sort(kept)
		summary += fmt.Sprintf(" The tests or the calls have failed, so %d more keep their old responses. To replace these, delete their files, such as %s.",
			len(kept), strings.Join(kept[:min(len(kept), 3)], ", "))
	}
	return summary, errors.Join(errs...)
}

// collect returns the responses of this run, by their file and their environment. It adds entries for new requests.
func (f *Folder) collect() map[*entry]map[string][]response {
	for _, s := range f.sessions {
		for _, c := range s.calls {
			f.secrets.addExchange(c.Exchange)
		}
	}
	hider := f.secrets.replacer()
	all := make(map[*entry]map[string][]response)
	added := make(map[string]*entry) // by path. They do not act as patterns here, so the order of calls has no effect.
	for _, s := range f.sessions {
		sequences := make(map[*entry][]response)
		for _, c := range s.calls {
			q := normal(c.Question)
			eachText(&q, func(_ string, text *string) { *text = hider.Replace(*text) })
			lines := linesOf(normal(q))
			e := f.find(c.name, c.Question, lines)
			if e == nil {
				path := filepath.Join(f.path, pathOf(c.name, q, lines))
				if added[path] == nil {
					added[path] = &entry{file: file{Version: version, Name: c.name, Request: q}, path: freePath(path)}
				}
				e = added[path]
			}
			sequences[e] = append(sequences[e], readable(s.environment, cleanResponse(c.Response, hider)))
		}
		for e, sequence := range sequences {
			// A replay repeats the last response, so it does not matter how often a test has polled.
			for n := len(sequence); n > 1 && reflect.DeepEqual(sequence[n-1], sequence[n-2]); n-- {
				sequence = sequence[:n-1]
			}
			if all[e] == nil {
				all[e] = make(map[string][]response)
			}
			if len(sequence) > len(all[e][s.environment]) { // environments may share their name
				all[e][s.environment] = sequence
			}
		}
	}
	return all
}

// freePath returns a path that no file has. The usual one is taken if somebody has edited the request in its file.
func freePath(path string) string {
	for {
		if _, err := os.Lstat(path); err != nil {
			return path
		}
		path = strings.TrimSuffix(path, ".yaml") + "_.yaml"
	}
}

// merge returns the fresh responses, and the old ones of the environments that have not sent the request in this run.
func merge(old *entry, fresh map[string][]response) (all []response) {
	byEnvironment := maps.Clone(fresh)
	for _, r := range old.Responses {
		if fresh[r.Environment] == nil {
			byEnvironment[r.Environment] = append(byEnvironment[r.Environment], r)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byEnvironment)) {
		all = append(all, byEnvironment[name]...)
	}
	return all
}

// lostSuccess reports whether an environment has got only failures, where it had a success.
func lostSuccess(old *entry, fresh map[string][]response) bool {
	succeeded := func(r response) bool { return !r.failed() }
	for name, responses := range fresh {
		if slices.ContainsFunc(old.of(name), succeeded) && !slices.ContainsFunc(responses, succeeded) {
			return true
		}
	}
	return false
}

func write(path string, f file) error {
	text, err := f.encode()
	if err != nil {
		return err
	}
	if len(text) > textfile.MaxSize {
		return fmt.Errorf("it would have more than %d MiB: mock this call instead", textfile.MaxSize>>20)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return err
	}
	return atomicfile.WriteFile(path, text, 0o644)
}
