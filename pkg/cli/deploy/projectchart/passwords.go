package projectchart

import _ "embed" // for OwnerScript

// Password is a key of PasswordsSecret. Its value is random text, which must never change once it exists.
type Password struct {
	// Key is its name in the Secret, and Variable that in the file .env of a Compose export.
	Key, Variable string
}

var (
	// SuperuserPassword is only for PostgreSQL's own container, and for DatabaseContainer.
	SuperuserPassword = Password{Key: "postgres", Variable: "POSTGRES_PASSWORD"}
	// OwnerPassword is that of the PostgreSQL user "dapr", which sidecars get as PostgresVariable.
	OwnerPassword = Password{Key: "postgres-owner", Variable: "POSTGRES_OWNER_PASSWORD"}
	// RedisPassword is what sidecars get as RedisVariable.
	RedisPassword = Password{Key: "redis", Variable: "REDIS_PASSWORD"}
	// AppToken lets an app recognize the calls of its sidecar. The annotation dapr.io/app-token-secret fixes its key.
	AppToken = Password{Key: "token", Variable: "APP_API_TOKEN"}
)

// Passwords returns the keys of PasswordsSecret that each release needs. That of an earlier release lacks some.
func Passwords() []Password {
	return []Password{SuperuserPassword, OwnerPassword, RedisPassword, AppToken}
}

// PasswordKeys returns all keys of PasswordsSecret: those of Passwords, and one for each database on the bundled server.
func (v Values) PasswordKeys() (keys []string) {
	for _, password := range Passwords() {
		keys = append(keys, password.Key)
	}
	if v.Postgres.IsBundled() {
		for _, database := range v.Postgres.Databases {
			keys = append(keys, database.Key())
		}
	}
	return keys
}

// OwnerScript is a script for "sh -c". It creates the ordinary user of the sidecars, and gives
// it the superuser's tables. It runs in the server's container, with the variables of SuperuserPassword and OwnerPassword,
// and sets both passwords. It fails until the server accepts connections, and can be repeated.
//
//go:embed files/postgres-owner.sh
var OwnerScript string
