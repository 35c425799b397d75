package schedulerapi

import (
	"context"
	"encoding/json"
	"iter"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/protobuf/proto"
)

// A page of a listing, and one request of an import, end at whichever of these limits comes first.
const (
	MaxPageJobs = 1000
	MaxPageSize = 4 << 20
)

// Admin reaches the jobs and reminders of all apps. It must never be offered to an app.
// Errors have a gRPC status; Unavailable means that this scheduler does not lead.
type Admin interface {
	// List returns one page, in the order of the keys. All goes through the pages.
	List(ctx context.Context, req ListRequest) (Page, error)
	// Get returns a job with its data, or NotFound.
	Get(ctx context.Context, key Key) (Record, error)
	// Delete returns how many jobs it has deleted. After an error, some may be deleted.
	Delete(ctx context.Context, req DeleteRequest) (int, error)
	// Import stores jobs with their progress. If one is invalid, none of the request is stored.
	// ImportAll takes more than fits in one request.
	Import(ctx context.Context, req ImportRequest) (ImportResult, error)
}

// A Record is a job or reminder with its progress. Times are in UTC, and zero if there is none.
type Record struct {
	Key Key `json:"key"`
	// Job is what was registered. In JSON it is protobuf in base64, which keeps the data of any type.
	Job            *schedulerv1.Job `json:"-"`
	ConcurrencyKey string           `json:"concurrencyKey,omitempty"`
	// Begin is the due time or, without one, the time of creation. A record that is imported without it
	// counts as created then.
	Begin      time.Time `json:"begin,omitzero"`
	Expiration time.Time `json:"expiration,omitzero"`
	// Count is the number of firings that are done, and LastTrigger the planned time of the last of them.
	Count       uint32    `json:"count,omitempty"`
	LastTrigger time.Time `json:"lastTrigger,omitzero"`
	// Next is the planned time of the next firing, in the past if that is overdue. For a record that is
	// imported without it, it follows from LastTrigger or Begin.
	Next time.Time `json:"next,omitzero"`
	// Attempts is how often the next firing has failed.
	Attempts uint32 `json:"attempts,omitempty"`
}

type plainRecord Record

type encodedRecord struct {
	*plainRecord
	Job []byte `json:"job"`
}

// MarshalJSON implements json.Marshaler.
func (r Record) MarshalJSON() ([]byte, error) {
	job, err := proto.Marshal(r.Job)
	if err != nil {
		return nil, err
	}
	return json.Marshal(encodedRecord{(*plainRecord)(&r), job})
}

// UnmarshalJSON implements json.Unmarshaler.
func (r *Record) UnmarshalJSON(text []byte) error {
	encoded := encodedRecord{plainRecord: (*plainRecord)(r)}
	if err := json.Unmarshal(text, &encoded); err != nil {
		return err
	}
	r.Job = &schedulerv1.Job{}
	return proto.Unmarshal(encoded.Job, r.Job)
}

// A ListRequest asks for one page.
type ListRequest struct {
	// Prefix is what the keys begin with; see the function Prefix. Empty means all namespaces.
	Prefix string `json:"prefix,omitempty"`
	// After is Next of the page before.
	After string `json:"after,omitempty"`
	// Limit is the most jobs in the page; 0 means MaxPageJobs.
	Limit int `json:"limit,omitempty"`
	// WithData keeps the data of the jobs, as an export needs it.
	WithData bool `json:"withData,omitempty"`
	// Export requests Page.SchedulerID.
	Export bool `json:"export,omitempty"`
}

// A Page is a part of a listing.
type Page struct {
	Records []Record `json:"records"`
	// Damaged has the keys of the jobs that Records lacks, because they cannot be read.
	Damaged []string `json:"damaged,omitempty"`
	// Next is empty on the last page.
	Next string `json:"next,omitempty"`
	// SchedulerID changes when the scheduler's data is created anew or restored. Only the first page for
	// ListRequest.Export has it.
	SchedulerID string `json:"schedulerId,omitempty"`
}

// A DeleteRequest names jobs by their keys, and by prefixes of keys, which must not be empty.
type DeleteRequest struct {
	Keys     []Key    `json:"keys,omitempty"`
	Prefixes []string `json:"prefixes,omitempty"`
}

// An ImportRequest has at most MaxPageJobs records.
type ImportRequest struct {
	Records []Record `json:"records"`
	// Overwrite replaces jobs that exist. Without it, they stay as they are.
	Overwrite bool `json:"overwrite,omitempty"`
}

// An ImportResult counts what became of the records.
type ImportResult struct {
	Imported int `json:"imported"`
	// Existing were left out because a job with that key exists, and Finished because they have no firing left.
	Existing int `json:"existing"`
	Finished int `json:"finished"`
}

// All yields the records of all pages. An error is the last thing that it yields.
func All(ctx context.Context, admin Admin, req ListRequest) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		for req := req; ; {
			page, err := admin.List(ctx, req)
			if err != nil {
				yield(Record{}, err)
				return
			}
			for _, r := range page.Records {
				if !yield(r, nil) {
					return
				}
			}
			if req.After = page.Next; req.After == "" {
				return
			}
		}
	}
}

// ImportAll imports any number of records, in as many requests as they need. With an error, it returns
// the counts of the requests before.
func ImportAll(ctx context.Context, admin Admin, req ImportRequest) (ImportResult, error) {
	var total ImportResult
	for rest := req.Records; ; { // an empty import also tells the scheduler of a restore
		n := 0
		for size := 0; n < min(len(rest), MaxPageJobs) && size < MaxPageSize; n++ {
			size += proto.Size(rest[n].Job) + MaxKeyLength
		}
		result, err := admin.Import(ctx, ImportRequest{Records: rest[:n], Overwrite: req.Overwrite})
		if err != nil {
			return total, err
		}
		total.Imported += result.Imported
		total.Existing += result.Existing
		total.Finished += result.Finished
		if rest = rest[n:]; len(rest) == 0 {
			return total, nil
		}
	}
}
