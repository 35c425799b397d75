package stateapi

// ReencryptPath is the route to which a client posts a ReencryptRequest. It belongs to the API group "state". Each line of the
// response is a ReencryptProgress. The work ends with the request.
const ReencryptPath = KeyUsagePath + "/reencrypt"

// ExpectedValue is the metadata of a write with an ETag that has the bytes which the row must still have. A driver
// must compare them if its ETags begin again after a delete, because the ETag could be that of a new row.
const ExpectedValue = "daprExpectedValue"

// ReencryptRequest asks a sidecar to re-encrypt its app's rows in one store.
type ReencryptRequest struct {
	Store string `json:"store"`
	// KeyID and Actors are the primary key and the value of Store.Actors that the client has found in all replicas.
	// A sidecar with other values refuses the request.
	KeyID  string `json:"keyId"`
	Actors string `json:"actors"`
	// NoPause omits the pauses that leave the store to the app.
	NoPause bool `json:"noPause,omitempty"`

	// Force allows writes without an ETag, which can undo a concurrent write.
	Force bool `json:"force,omitempty"`
	// Shared allows a store whose keyPrefix other apps can have too.
	Shared bool `json:"shared,omitempty"`
	// AssumeClear encrypts the values that would be left as LeftAmbiguous.
	AssumeClear bool `json:"assumeClear,omitempty"`
}

// ReencryptProgress has the totals so far. The last line of a response has Done or Error.
type ReencryptProgress struct {
	ReencryptTotals
	// Done says that all rows were read. Error says why they were not.
	Done  bool   `json:"done,omitempty"`
	Error string `json:"error,omitempty"`
}

// The reasons for which a row is left as it is.
const (
	LeftUnreadable = "unreadable" // its key is missing, or it is damaged
	LeftAmbiguous  = "ambiguous"  // it is either clear text or the beginning of an encrypted value
	LeftNoETag     = "noETag"     // it cannot be written conditionally
	LeftFailed     = "failed"     // the store has refused the write, or the row has changed before each attempt
	LeftBlocked    = "blocked"    // it belongs to a workflow, and depends on a row that was left
)

// ReencryptTotals counts rows. The names in JSON are a contract with scripts.
type ReencryptTotals struct {
	// Read can count a row twice, because some stores list a row again after a write.
	Read      int `json:"read"`
	Rewritten int `json:"rewritten"`
	// OfOtherStores counts the values that belong to another component of the app with the same database.
	OfOtherStores int `json:"ofOtherStores,omitempty"`
	// Left has the rows that need a write and have not got one, by reason.
	Left map[string]LeftRow `json:"left,omitempty"`
}

// LeftRow counts rows with the same problem. Example is the name of one, and Error can say more about it.
type LeftRow struct {
	Rows    int    `json:"rows"`
	Example string `json:"example,omitempty"`
	Error   string `json:"error,omitempty"`
}

// Leave adds rows to those that were left for a reason.
func (t *ReencryptTotals) Leave(reason string, more LeftRow) {
	if t.Left == nil {
		t.Left = make(map[string]LeftRow)
	}
	more.Rows += t.Left[reason].Rows
	t.Left[reason] = more
}
