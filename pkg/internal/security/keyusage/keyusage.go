// Package keyusage has the JSON in which a sidecar reports which encryption keys the rows of its app need.
package keyusage

// Path is the route that returns a Store for each state store with an encryption key. It belongs to the API group
// "state". With the parameter CountParam set to "true", the sidecar reads all rows of its app in the stores that have old
// keys, or that keep actors and have a value for encryptActorState.
const (
	Path       = "/v1.0-alpha1/encryption-keys"
	CountParam = "count"
)

// Store describes the keys of one state store.
type Store struct {
	Name string `json:"name"`
	// ActorsInClear says that the store keeps actors and workflows, and its component lacks encryptActorState.
	ActorsInClear bool `json:"actorsInClear,omitempty"`
	// Keys has the primary key first. Keys that rows need and the component lacks come last.
	Keys []Key `json:"keys"`
	// Count is nil unless the rows were to be read.
	Count *Count `json:"count,omitempty"`
}

// Key is one encryption key.
type Key struct {
	ID string `json:"id"`
	// Setting says where the component has the key, such as "key 2 of oldEncryptionKeys". It is "" for a missing key.
	Setting string `json:"setting,omitempty"`
	// Rows is how many rows need the key, and Example is the name of one. Redis can count a row twice.
	Rows    int    `json:"rows,omitempty"`
	Example string `json:"example,omitempty"`
}

// Count is the progress of reading the rows. It goes on after the response, and a later request gets its result.
type Count struct {
	// Rows is how many rows have been read.
	Rows int `json:"rows"`
	// Clear is how many of them have actor state or workflow data in clear text although encryptActorState is set.
	Clear int `json:"clear,omitempty"`
	// Remaining is nil unless the store keeps actors and encryptActorState is "false". Older sidecars never set it.
	Remaining *Remaining `json:"remaining,omitempty"`
	// Complete says that all rows have been read. Error says why they cannot be, or is "".
	Complete bool   `json:"complete"`
	Error    string `json:"error,omitempty"`
}

// Remaining counts the rows that only a sidecar that knows encryptActorState can read: the encrypted rows of actors and
// workflows, and the metadata of each instance that has ever had one. Example is the name of one row.
type Remaining struct {
	Rows    int    `json:"rows"`
	Example string `json:"example,omitempty"`
}
