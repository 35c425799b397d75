package plan

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// usersKey in projectchart.FilesSecret has the secretUsers as JSON. They are in that Secret so that one write changes a
// value and its users, and one undoes both. The name has the version of the format, and is not that of a store's file.
const usersKey = "used-by-v1"

// secretUsers has the values that the user has assigned to some apps, by store and key.
type secretUsers map[string]map[string]assignment

// assignment names the apps that restart when a value changes.
type assignment struct {
	Apps []string `json:"apps"`
	// Before is the checksum that the value had before it was first assigned, or "" if there was none. The other apps
	// keep following that one, so that the assignment itself does not restart them.
	Before string `json:"before,omitempty"`
}

func usersIn(files map[string][]byte) secretUsers {
	users := secretUsers{}
	_ = json.Unmarshal(files[usersKey], &users) // Without the record, each app restarts for all that it can read.
	return users
}

// follows reports whether an app restarts when a value changes.
func (u secretUsers) follows(store mapping.SecretStore, appID, key string) bool {
	assigned, isAssigned := u[store.Name][key]
	mayUse := !isAssigned || slices.Contains(assigned.Apps, appID)
	readsItself := mayUse && store.Allows(appID, key)
	return slices.Contains(store.Referrers(key), appID) || readsItself
}

func checksum(value string) string {
	sum := sha256.Sum256([]byte(value))
	return hex.EncodeToString(sum[:])
}

// planRevisionsOfSecrets gives each app an envRevision that changes with the secrets that it needs, because it may read
// them only at its start. Whoever can list pods sees that value, and a plain checksum would let them guess weak secrets.
// So it is keyed with the superuser's password, which never changes, and which no app gets.
func (p *planner) planRevisionsOfSecrets() {
	key := p.Cluster.Secrets[projectchart.PasswordsSecret(p.Project.Name)].Data[projectchart.SuperuserPassword.Key]
	stores := mapping.SecretStores(p.Values)
	p.changeApps(func(appID string, app *projectchart.App) {
		sums := p.checksumsFor(appID, stores)
		switch {
		case len(sums) == 0:
			app.EnvRevision = ""
		case len(key) == 0:
			app.EnvRevision = "pending" // The deployment creates the password, and plans again.
		default:
			text, _ := json.Marshal(sums) // Strings always have a JSON form, and a map's keys are sorted.
			mac := hmac.New(sha256.New, key)
			mac.Write(text)
			app.EnvRevision = hex.EncodeToString(mac.Sum(nil)[:8])
		}
	})
}

// checksumsFor returns one for each secret that an app needs.
func (p *planner) checksumsFor(appID string, stores []mapping.SecretStore) map[string]string {
	sums := make(map[string]string)
	for variable, value := range p.secretData(projectchart.EnvSecret(p.Project.Name, appID)) {
		sums["$"+variable] = checksum(string(value))
	}
	for _, name := range p.Values.LoginSecrets() {
		for key, value := range p.secretData(name) {
			sums["@"+name+"/"+key] = checksum(string(value))
		}
	}
	files := p.secretData(projectchart.FilesSecret(p.Project.Name))
	users := usersIn(files)
	for _, store := range stores {
		values, err := store.Read(files[store.File()])
		if err != nil { // The restart shows that the store cannot open the file.
			sums[store.Name] = checksum(string(files[store.File()]))
		}
		for key, assigned := range users[store.Name] {
			keepsFormer := store.Allows(appID, key) && !users.follows(store, appID, key)
			if keepsFormer && assigned.Before != "" {
				sums[store.Name+"/"+key] = assigned.Before
			}
		}
		for key, value := range values {
			if users.follows(store, appID, key) {
				sums[store.Name+"/"+key] = checksum(value)
			}
		}
	}
	return sums
}

// secretData returns what a Secret has after the upload, or nil.
func (p *planner) secretData(name string) map[string][]byte {
	if data, isUploaded := p.Uploads[name]; isUploaded {
		return data
	}
	return p.Cluster.Secrets[name].Data
}
