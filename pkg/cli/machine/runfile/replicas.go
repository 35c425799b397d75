package runfile

import (
	"fmt"
	"slices"
)

// WithoutReplicas returns the first entry of each app ID, and the IDs that have further entries.
func (f *File) WithoutReplicas() (apps []App, replicated []string) {
	entries := make(map[string]int)
	for _, app := range f.Apps {
		entries[app.AppID]++
		switch entries[app.AppID] {
		case 1:
			apps = append(apps, app)
		case 2:
			replicated = append(replicated, app.AppID)
		}
	}
	return apps, replicated
}

// checkReplicas reports the entries that repeat an app ID by accident, or that cannot run beside an earlier one.
func (r *reader) checkReplicas(file string, apps []App, written []one) {
	for i, app := range apps {
		first := slices.IndexFunc(apps, func(other App) bool { return other.AppID == app.AppID })
		if first == i || app.AppID == "" {
			continue
		}
		field := fmt.Sprintf("apps[%d].", i)
		sameSockets := slices.IndexFunc(apps, func(other App) bool {
			return other.AppID == app.AppID && other.UnixDomainSocket == app.UnixDomainSocket
		})
		switch {
		case written[i].AppID == "": // Two directories can have the same name.
			r.Problem(field+"appID", "%q is also the id of apps[%d]: set appID, to the same ID for a replica", app.AppID, first)
		case app.UnixDomainSocket != "" && sameSockets < i:
			r.Problem(field+"unixDomainSocket", "apps[%d] has the same sockets: give each replica its own directory", sameSockets)
		case written[i].Replica || written[first].Replica:
		case !slices.Equal(app.Command, apps[first].Command):
			r.Problem(field+"appID", `%q is also the id of apps[%d], which has another command: give this app its own ID, or write "replica: true" if the two share calls, events and state`,
				app.AppID, first)
		case app.Dir != apps[first].Dir:
			r.warn(file, field+"appID", "%q is also the id of apps[%d], which has another directory: the two are replicas, and share calls, events and state", app.AppID, first)
		}
	}
}
