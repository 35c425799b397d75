package schedules

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// maxExportSize holds the 2 GiB that a scheduler keeps, in base64.
const maxExportSize = 4 << 30

// Export writes the jobs of all namespaces, with their data and progress, and counts them. It is no snapshot:
// a job that is created or deleted meanwhile may or may not be in it.
func (s Scheduler) Export(ctx context.Context, w io.Writer) (int, error) {
	total, err := schedulerapi.WriteExport(ctx, s.admin, w)
	if _, fromScheduler := status.FromError(err); fromScheduler {
		err = explain(err)
	}
	return total, err
}

// Backup is the content of an export.
type Backup struct {
	Records []schedulerapi.Record
	// Unreadable has an error for each job that the file has and Records lacks.
	Unreadable []error
	// SchedulerID identifies the exported data, or is empty if the file does not.
	SchedulerID string
	// Lineage is only in the files from before SchedulerID, which is the one to compare.
	Lineage string
}

var errNoExport = errors.New(`it is not a file that "dapr scheduler export" has written, or it is damaged`)

// Read reads a whole export: one of Export, or one of Dapr's CLI.
func Read(r io.Reader) (Backup, error) {
	limit := &io.LimitedReader{R: r, N: maxExportSize + 1}
	in := bufio.NewReader(limit)
	start, err := in.Peek(32) // whole characters in every encoding, and no more than the header
	if err != nil && !errors.Is(err, io.EOF) {
		return Backup{}, err
	}
	read := readDaprs
	if bytes.HasPrefix(start, []byte(`{"`)) {
		read = readOurs
	} else if text, _ := textfile.Decode(start); bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) { // Dapr's export is no text
		read = readRecoded
	}
	backup, err := read(in)
	if limit.N == 0 {
		return Backup{}, fmt.Errorf("it is larger than %d GiB, which no scheduler holds", maxExportSize>>30)
	}
	return backup, err
}

// readRecoded reads our export after a shell or an editor has given it another encoding, as PowerShell's ">" does.
func readRecoded(in io.Reader) (Backup, error) {
	data, err := io.ReadAll(in)
	if err == nil {
		data, err = textfile.Decode(data)
	}
	if err != nil {
		return Backup{}, err
	}
	return readOurs(bytes.NewReader(data))
}

func readOurs(in io.Reader) (Backup, error) {
	lines := json.NewDecoder(in)
	var h schedulerapi.ExportHeader
	if err := lines.Decode(&h); err != nil || h.Format != schedulerapi.ExportFormat {
		return Backup{}, errNoExport
	}
	if h.Version != schedulerapi.ExportVersion {
		return Backup{}, fmt.Errorf("it has version %d of the format, and this program reads version %d; use a newer dapr", h.Version, schedulerapi.ExportVersion)
	}
	var records []schedulerapi.Record
	for {
		var l schedulerapi.ExportLine
		switch err := decodeLine(lines, &l); {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return Backup{}, fmt.Errorf("it is cut off after line %d; export again", len(records)+1)
		case err != nil:
			return Backup{}, fmt.Errorf("line %d is damaged: %w", len(records)+2, err)
		case l.Record != nil:
			records = append(records, *l.Record)
		case l.Total == nil || *l.Total != len(records) || lines.More():
			return Backup{}, fmt.Errorf("line %d must be the last one and have the number of jobs before it: {\"total\":%d}", len(records)+2, len(records))
		default:
			return Backup{Records: records, SchedulerID: h.SchedulerID, Lineage: h.Lineage}, nil
		}
	}
}

// decodeLine refuses a code page, whose letters the decoder would replace in the names of jobs.
func decodeLine(lines *json.Decoder, l *schedulerapi.ExportLine) error {
	var text json.RawMessage
	if err := lines.Decode(&text); err != nil {
		return err
	}
	if !utf8.Valid(text) {
		return errors.New("it is not text in UTF-8, or in UTF-16 with a byte order mark: save the file as UTF-8")
	}
	return json.Unmarshal(text, l)
}

// Imported says what became of the jobs of a Backup.
type Imported struct {
	schedulerapi.ImportResult
	// Refused has an error for each job that is unreadable or invalid.
	Refused []error
}

// Import stores the jobs with their progress. It replaces jobs that exist only with overwrite. An invalid job does
// not hold up the others. With an error, the result counts what was done before.
func (s Scheduler) Import(ctx context.Context, backup Backup, overwrite bool) (Imported, error) {
	done := Imported{Refused: backup.Unreadable}
	err := s.importValid(ctx, backup.Records, overwrite, &done)
	return done, explain(err)
}

// importValid halves the records until it has found those for which the scheduler refuses a request.
func (s Scheduler) importValid(ctx context.Context, records []schedulerapi.Record, overwrite bool, done *Imported) error {
	result, err := schedulerapi.ImportAll(ctx, s.admin, schedulerapi.ImportRequest{Records: records, Overwrite: overwrite})
	done.Imported += result.Imported
	done.Existing += result.Existing
	done.Finished += result.Finished
	if status.Code(err) != codes.InvalidArgument {
		return err
	}
	rest := records[min(result.Imported+result.Existing+result.Finished, len(records)):]
	if len(rest) <= 1 {
		done.Refused = append(done.Refused, explain(err))
		return nil
	}
	if err := s.importValid(ctx, rest[:len(rest)/2], overwrite, done); err != nil {
		return err
	}
	return s.importValid(ctx, rest[len(rest)/2:], overwrite, done)
}
