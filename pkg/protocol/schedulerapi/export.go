package schedulerapi

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
)

// This file writes the file of "dapr scheduler export" and of the scheduled backup.
//
// An export has one JSON object in each line: a header, the records, and their number. Without the number, a file
// that was cut off at the end of a line would look complete.

// ExportFormat and Version are the values in the ExportHeader.
const (
	ExportFormat  = "dapr-scheduler-export"
	ExportVersion = 1
)

// BackupAppID is the app id of the scheduled backup. With the trust domain and the namespace of the control plane, it
// may list the jobs of all apps.
const BackupAppID = "dapr-scheduler-backup"

// ExportHeader is the first line.
type ExportHeader struct {
	Format  string `json:"format"`
	Version int    `json:"version"`
	// SchedulerID identifies the exported data. Older releases neither write nor read it.
	SchedulerID string `json:"schedulerId,omitempty"`
	// Lineage is only in the files of older releases.
	Lineage string `json:"lineage,omitempty"`
}

// ExportLine is any further line. It has one of its fields.
type ExportLine struct {
	Record *Record `json:"record,omitempty"`
	Total  *int    `json:"total,omitempty"`
}

// WriteExport writes the jobs of all namespaces, with their data and progress, and counts them. It is no snapshot:
// a job that is created or deleted meanwhile may or may not be in it. It returns the errors of admin and w unchanged.
func WriteExport(ctx context.Context, admin Admin, w io.Writer) (int, error) {
	buffer := bufio.NewWriter(w)
	lines := json.NewEncoder(buffer)
	total := 0
	for req := (ListRequest{WithData: true, Export: true}); ; {
		page, err := admin.List(ctx, req)
		if err == nil && req.After == "" {
			err = lines.Encode(ExportHeader{Format: ExportFormat, Version: ExportVersion, SchedulerID: page.SchedulerID})
		}
		for i := 0; err == nil && i < len(page.Records); i++ {
			err = lines.Encode(ExportLine{Record: &page.Records[i]})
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
	if err := lines.Encode(ExportLine{Total: &total}); err != nil {
		return 0, err
	}
	return total, buffer.Flush()
}
