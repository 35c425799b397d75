// Package jobexport writes the file of "dapr scheduler export" and of the scheduled backup.
//
// An export has one JSON object in each line: a header, the records, and their number. Without the number, a file
// that was cut off at the end of a line would look complete.
package jobexport

import (
	"bufio"
	"context"
	"encoding/json"
	"io"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// Format and Version are the values in the Header.
const (
	Format  = "dapr-scheduler-export"
	Version = 1
)

// BackupAppID is the app id of the scheduled backup. With the trust domain and the namespace of the control plane, it
// may list the jobs of all apps.
const BackupAppID = "dapr-scheduler-backup"

// Header is the first line.
type Header struct {
	Format  string `json:"format"`
	Version int    `json:"version"`
	// SchedulerID identifies the exported data. Older releases neither write nor read it.
	SchedulerID string `json:"schedulerId,omitempty"`
	// Lineage is only in the files of older releases.
	Lineage string `json:"lineage,omitempty"`
}

// Line is any further line. It has one of its fields.
type Line struct {
	Record *schedulerapi.Record `json:"record,omitempty"`
	Total  *int                 `json:"total,omitempty"`
}

// Write writes the jobs of all namespaces, with their data and progress, and counts them. It is no snapshot:
// a job that is created or deleted meanwhile may or may not be in it. It returns the errors of admin and w unchanged.
func Write(ctx context.Context, admin schedulerapi.Admin, w io.Writer) (int, error) {
	buffer := bufio.NewWriter(w)
	lines := json.NewEncoder(buffer)
	total := 0
	for req := (schedulerapi.ListRequest{WithData: true, Export: true}); ; {
		page, err := admin.List(ctx, req)
		if err == nil && req.After == "" {
			err = lines.Encode(Header{Format: Format, Version: Version, SchedulerID: page.SchedulerID})
		}
		for i := 0; err == nil && i < len(page.Records); i++ {
			err = lines.Encode(Line{Record: &page.Records[i]})
		}
		if err != nil {
			return 0, err
		}
		total += len(page.Records)
		if page.Next == "" {
			break
		}
		req.After = page.Next
	}
	if err := lines.Encode(Line{Total: &total}); err != nil {
		return 0, err
	}
	return total, buffer.Flush()
}
