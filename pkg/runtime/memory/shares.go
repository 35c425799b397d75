// Package memory divides the sidecar's memory limit among the kinds of work that keep data in memory. It also sets the
// pace of garbage collection, and reports saturation.
package memory

// Share is the part of the memory limit that belongs to one kind of work. Work that holds one share while it needs
// another, such as an event whose handler saves state, must have a share of its own, or the two could deadlock.
type Share int

const (
	// Requests are the large bodies of the API's requests, which wait in their connections until they have room.
	Requests Share = iota
	// Responses are the values that components have returned, until the app has received them.
	Responses
	// Calls are the waiting requests that are already in memory, apart from the bodies that count as Requests.
	Calls
	// Events are the events of all topics, from their arrival until they are settled. Package eventmemory
	// overdraws this share before it lets topics wait for those that hang.
	Events
	// HistoryLoads are the histories that are being loaded.
	HistoryLoads
	// Turns are the histories of running and waiting turns.
	Turns
	// HistoryCache has the histories of idle instances.
	HistoryCache
	// ActivityInputs are the inputs of queued activities.
	ActivityInputs
	// ActivityResults are the results that are being stored.
	ActivityResults
	// ActivityRuns are the expected inputs and results of running activities.
	ActivityRuns
	// ActivityArrivals are the large results that have been read from workers, and are not stored yet.
	ActivityArrivals
	shareCount
)

// shares has the size of each share. Together they leave room for the idle sidecar and for garbage.
var shares = [shareCount]struct {
	// percent is the part of the memory limit, including all copies.
	percent int64
	// copies is how many times the sidecar has each counted byte in memory, for example encoded and decoded.
	copies int64
	// unlimited is how many bytes may be counted if the sidecar has no memory limit. 0 means any number.
	unlimited int64
}{
	Requests:         {15, 3, 256 << 20},
	Responses:        {10, 4, 256 << 20},
	Calls:            {5, 1, 512 << 20},
	Events:           {16, 2, 0},
	HistoryLoads:     {3, 1, 16 << 20},
	Turns:            {6, 1, 32 << 20},
	HistoryCache:     {6, 1, 64 << 20},
	ActivityInputs:   {2, 1, 16 << 20},
	ActivityResults:  {2, 1, 16 << 20},
	ActivityRuns:     {6, 1, 32 << 20},
	ActivityArrivals: {3, 1, 0},
}

// Of returns how many bytes the work may count in a sidecar with a memory limit in bytes. 0 means no limit.
func (s Share) Of(limit int64) int64 {
	if limit == 0 {
		return shares[s].unlimited
	}
	return limit / 100 * shares[s].percent / shares[s].copies
}
