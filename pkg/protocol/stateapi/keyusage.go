package stateapi

// This file has the JSON in which a sidecar reports which encryption keys the rows of its app need, and in
// which a client asks it to re-encrypt them.

// KeyUsagePath is the route that returns a StoreKeys for each state store with an encryption key. It belongs to the API group
// "state". With the parameter CountParam set to "true", the sidecar reads all rows of its app in these stores.
const (
	KeyUsagePath = "/v1.0-alpha1/encryption-keys"
	CountParam   = "count"
)

// StoreKeys describes the keys of one state store.
type StoreKeys struct {
	Name string `json:"name"`
	// ActorsInClear says that the store keeps actors and workflows, and its component lacks encryptActorState.
	ActorsInClear bool `json:"actorsInClear,omitempty"`
	// Actors is ActorsOn, ActorsOff or ActorsUnset. It is "" in a sidecar that cannot re-encrypt.
	Actors string `json:"actors,omitempty"`
	// Shared says that other apps can have the same keyPrefix.
	Shared bool `json:"shared,omitempty"`
	// Keys has the primary key first. Keys that rows need and the component lacks come last.
	Keys []KeyUsage `json:"keys"`
	// Count is nil unless the rows were to be read.
	Count *KeyCount `json:"count,omitempty"`
}

// The values of encryptActorState. The setting counts as unset in a store without actors.
const (
	ActorsOn    = "true"
	ActorsOff   = "false"
	ActorsUnset = "unset"
)

// FindStoreKeys returns the store with a name.
func FindStoreKeys(stores []StoreKeys, name string) (StoreKeys, bool) {
	for _, s := range stores {
		if s.Name == name {
			return s, true
		}
	}
	return StoreKeys{}, false
}

// KeyUsage is one encryption key.
type KeyUsage struct {
	ID string `json:"id"`
	// Setting says where the component has the key, such as "key 2 of oldEncryptionKeys". It is "" for a missing key.
	Setting string `json:"setting,omitempty"`
	// Rows is how many rows need the key, and Example is the name of one. Redis can count a row twice.
	Rows    int    `json:"rows,omitempty"`
	Example string `json:"example,omitempty"`
}

// KeyCount is the progress of reading the rows. It goes on after the response, and a later request gets its result.
type KeyCount struct {
	// Rows is how many rows have been read.
	Rows int `json:"rows"`
	// Clear is how many of them have actor state or workflow data in clear text although encryptActorState is set.
	Clear int `json:"clear,omitempty"`
	// Unencrypted counts the values that the app cannot read because they were saved before the store had a key.
	Unencrypted LeftRow `json:"unencrypted,omitzero"`
	// Unreadable counts the rows that no key decrypts, unless they name a missing key, which StoreKeys.Keys then has.
	Unreadable LeftRow `json:"unreadable,omitzero"`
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
