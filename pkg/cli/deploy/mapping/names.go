package mapping

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// maxName leaves room for the suffix of a server's pod, whose revision label has at most 63 characters.
const maxName = 43

// Name returns the name of a run file's release: its field name, or else the name of its directory. A name that Kubernetes
// would refuse is adapted, so that My_Shop becomes my-shop. The result must never change, because it leads to the data.
func Name(file *runfile.File) (string, error) {
	if file.Path == apps.StandardInput {
		return "", errors.New("a project cannot come from standard input: give the run file or its directory")
	}
	name := label(cmp.Or(file.Name, filepath.Base(filepath.Dir(file.Path))), "project")
	if name == "dapr" { // the release of the control plane
		return "dapr-project", nil
	}
	return name, nil
}

// label returns a name that begins with a letter, and that a Service can have. kind comes before one that begins with a digit.
func label(text, kind string) string {
	name := slug(text)
	if name == "" || unicode.IsDigit(rune(name[0])) {
		name = strings.TrimSuffix(kind+"-"+name, "-")
	}
	hasLostLetters := strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII })
	if hasLostLetters || len(name) > maxName {
		return withChecksum(name, text, maxName)
	}
	return name
}

var notInSlug = regexp.MustCompile(`[^a-z0-9-]+`)

// slug returns a text in lowercase letters, digits and inner dashes. It may be empty.
func slug(text string) string {
	return strings.Trim(notInSlug.ReplaceAllString(strings.ToLower(text), "-"), "-")
}

// withChecksum ends a name with a checksum of the text that it stands for, within limit characters.
func withChecksum(name, text string, limit int) string {
	sum := sha256.Sum256([]byte(text))
	suffix := fmt.Sprintf("-%x", sum[:3])
	return name[:min(len(name), limit-len(suffix))] + suffix
}

// composeName matches the names of services that Compose accepts, and that are names of files everywhere.
var composeName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]*$`)

// nameApps sets the apps. It adapts only the ID of a project's sole app, because other apps would call it by the old one.
func (p *Project) nameApps(all []runfile.App) {
	p.apps = slices.Clone(all)
	isSole := !slices.ContainsFunc(all, func(app runfile.App) bool { return app.AppID != all[0].AppID })
	for i, app := range all {
		if p.acceptsID(app.AppID) {
			continue
		}
		adapted := label(app.AppID, "app")
		if isSole {
			p.apps[i].AppID = adapted
			p.apps[i].Database = strings.Replace(app.Database, app.AppID, adapted, 1)
			p.warn("The app %s has the ID %s when it is deployed, also in values and commands", app.AppID, adapted)
		} else {
			p.refuse(`the app ID %q cannot name a Deployment or a service: write "appID: %s" into the run file, and use that ID in the apps and resources`, app.AppID, adapted)
		}
	}
}

func (p *Project) acceptsID(id string) bool {
	if p.options.Target == Compose {
		return composeName.MatchString(id)
	}
	return len(validation.IsDNS1035Label(id)) == 0 && inject.CheckAppID(id) == nil
}

// isNamedByApps reports whether the code of apps uses the name of a resource, which therefore cannot change.
func isNamedByApps(h *resource.Header) bool {
	return slices.Contains([]string{resource.KindComponent, resource.KindHTTPEndpoint, resource.KindMCPServer}, h.Kind)
}

// nameResource gives a resource a name that the target accepts, or refuses it.
func (p *Project) nameResource(h *resource.Header) {
	isAccepted := len(validation.IsDNS1123Subdomain(h.Name())) == 0
	if p.options.Target == Compose {
		isAccepted = composeName.MatchString(h.Name())
	}
	if isAccepted {
		return
	}
	adapted := label(h.Name(), strings.ToLower(h.Kind))
	if isNamedByApps(h) {
		p.refuse("%s: the name %q cannot be deployed: rename the %s to %s, also in the apps", h.Source, h.Name(), h.Kind, adapted)
		return
	}
	h.Metadata.Name = adapted
}
