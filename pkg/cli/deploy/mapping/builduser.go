package mapping

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// Images has what a deployment has found out about the apps' images. An export has the zero value.
type Images struct {
	// Registry is "" if the images are loaded into the nodes.
	Registry, Architecture string
	// References has each image that was built, by its key in Values.Images.
	References map[string]string
	// Users has the user of each app's image, if it is known.
	Users map[string]User
}

// User is the one that an image runs as.
type User struct {
	// IsRoot is also true for an image that names no user.
	IsRoot bool
	// ID and Group are the numbers of a user and a group that the image gives by name. Otherwise they are nil.
	ID, Group *int64
}

// rootCapabilities are those that Docker gives to root, as far as the Pod Security Standard "baseline" allows them.
var rootCapabilities = []any{"AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "NET_BIND_SERVICE", "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT"}

// SecurityContext returns the fields that the user needs beyond the chart's default, or nil. Kubernetes cannot check that
// a name is not root, so it gets the number.
func (u User) SecurityContext() map[string]any {
	if u.IsRoot {
		return map[string]any{"runAsNonRoot": false, "capabilities": map[string]any{"add": slices.Clone(rootCapabilities)}}
	}
	if u.ID == nil {
		return nil
	}
	fields := map[string]any{"runAsUser": *u.ID}
	if u.Group != nil {
		fields["runAsGroup"] = *u.Group
	}
	return fields
}

// WithImages returns the project's values with the images, and with what each app's user needs. For an image that is not
// known, the Dockerfile says who the user is.
func (p *Project) WithImages(images Images) (values projectchart.Values, warnings []string) {
	values = p.Values
	values.Registry = images.Registry
	values.Architecture = images.Architecture
	values.Images = maps.Clone(values.Images)
	maps.Copy(values.Images, images.References)
	values.Apps = maps.Clone(values.Apps)
	isChart := p.options.Target == Cluster && p.options.ExportDir != ""
	for _, name := range slices.Sorted(maps.Keys(values.Apps)) {
		app := values.Apps[name]
		b, isBuilt := p.Builds[app.Build]
		user, isKnown := images.Users[name]
		switch {
		case p.ChoosesUser(name):
			continue
		case isKnown:
			app.SecurityContext = user.SecurityContext()
		case isBuilt && p.options.Target != Compose:
			var warning string
			app.SecurityContext, warning = b.securityContext()
			if warning != "" && !slices.Contains(warnings, warning) {
				warnings = append(warnings, warning)
			}
		case isChart && p.options.Given.App(name).SecurityContext["runAsNonRoot"] == nil:
			warnings = append(warnings, fmt.Sprintf("The chart forbids root, so it starts %s only if its image has a number as its user. "+
				"Otherwise add --set apps.%[1]s.securityContext.runAsNonRoot=false, or give the number in runAsUser", name))
		}
		values.Apps[name] = app
	}
	return values, warnings
}

// ChoosesUser reports whether the user's values say as whom an app runs, whatever its image says.
func (p *Project) ChoosesUser(app string) bool {
	given := p.options.Given.App(app)
	ofPod, _ := given.Pod["securityContext"].(map[string]any)
	return given.SecurityContext["runAsUser"] != nil || ofPod["runAsUser"] != nil
}

// withoutRoot matches the base images that set a number as their user.
var withoutRoot = regexp.MustCompile(`nonroot|chiseled|unprivileged|rootless`)

// securityContext is User.SecurityContext for an image that nobody has built yet.
func (b Build) securityContext() (fields map[string]any, warning string) {
	name, _, _ := strings.Cut(b.stage.User, ":")
	number, err := strconv.Atoi(name)
	switch {
	case err == nil && number > 0, name == "$APP_UID", name == "" && withoutRoot.MatchString(b.stage.Base): // .NET's images set APP_UID
		return nil, ""
	case err == nil, name == "", name == "root":
		return User{IsRoot: true}.SecurityContext(), ""
	}
	return map[string]any{"runAsNonRoot": false},
		fmt.Sprintf(`%s has "USER %s", whose number only the built image has. A namespace that enforces the Pod Security Standard "restricted" needs it: write the number there, `+
			"or into the value securityContext.runAsUser", b.Dockerfile, b.stage.User)
}
