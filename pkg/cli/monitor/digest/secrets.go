package digest

import (
	"cmp"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/cli/redact"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// secretsTTL is how long the secrets of a run are not read again. The user may edit their files at any time.
const secretsTTL = 2 * time.Second

// urlPath matches a URL or a path of the sidecar's API. Its groups are the origin or the version, and the rest.
var urlPath = regexp.MustCompile(`(https?://[^\s/]+|/v1\.0[\w-]*)(/\S+)`)

// secrets knows the secrets in the variables and files of a run. An app's error can quote them, and the sidecar recognizes
// only those that have the form of a credential. The zero value is ready.
type secrets struct {
	mu       sync.Mutex
	redactor redact.Redactor
	read     time.Time
}

// hide returns the text without the secrets of the apps, and without the tokens in URLs.
func (s *secrets) hide(apps []runner.RunOptions, text string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.read) > secretsTTL {
		var env, dirs, resourceDirs []string
		public := []string{"dapr", "localhost"} // remedies have these words, and so do the secrets of many a laptop
		for _, app := range apps {
			public = append(public, app.AppID)
			env = append(env, app.Env...)
			dirs = append(dirs, cmp.Or(app.Dir, "."), cmp.Or(app.ComponentDir(), "."))
			resourceDirs = append(resourceDirs, app.ResourcesPaths...)
		}
		s.redactor = redact.OfApps(env, distinct(dirs), distinct(resourceDirs), public)
		s.read = time.Now()
	}
	return urlPath.ReplaceAllStringFunc(s.redactor.Known(text), func(url string) string {
		parts := urlPath.FindStringSubmatch(url)
		return parts[1] + secrettext.MaskPath(parts[2])
	})
}

func distinct(paths []string) []string { return slices.Compact(slices.Sorted(slices.Values(paths))) }
