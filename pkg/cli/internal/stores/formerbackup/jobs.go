package formerbackup

import (
	"bufio"
	"encoding/json"
	"hash/maphash"
	"io"

	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/cli/schedules"
	"github.com/hyperdapr/dapr/pkg/internal/jobs/jobexport"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/schedulerext"
	"github.com/hyperdapr/dapr/pkg/schedulerapi"
)

var seed = maphash.MakeSeed()

// Jobs identifies the jobs, reminders and delayed events of a backup. The zero value has none.
type Jobs struct {
	// Lineage has the scheduler's counts of exports when the backup was made, or is empty if they are unknown.
	Lineage string

	hashes map[uint64]struct{}
}

// Add adds a job without its progress. It ignores what sidecars restore: the timers of workflows and of cron bindings.
func (j *Jobs) Add(r *schedulerapi.Record) {
	isOfWorkflow := reservedactor.Is(r.Key.ActorType) && !reservedactor.IsKind(r.Key.ActorType, reservedactor.Delayed)
	if isOfWorkflow || schedulerext.IsCron(r.Key.Name) {
		return
	}
	if j.hashes == nil {
		j.hashes = make(map[uint64]struct{})
	}
	text, _ := proto.MarshalOptions{Deterministic: true}.MarshalAppend([]byte(r.Key.String()), r.Job) // A decoded job is valid.
	j.hashes[maphash.Bytes(seed, text)] = struct{}{}
}

func (j *Jobs) countMissingIn(other *Jobs) (missing int) {
	for hash := range j.hashes {
		if _, ok := other.hashes[hash]; !ok {
			missing++
		}
	}
	return missing
}

// OfExport reads an export of a whole scheduler, up to any damage.
func OfExport(r io.Reader) (j Jobs) {
	const ownStart = `{"`
	in := bufio.NewReader(r)
	if start, _ := in.Peek(len(ownStart)); string(start) == ownStart {
		j.addLines(json.NewDecoder(in))
	} else {
		backup, _ := schedules.Read(in) // Dapr's format cannot be streamed. Any other file has no jobs.
		j.Lineage = backup.Lineage
		for i := range backup.Records {
			j.Add(&backup.Records[i])
		}
	}
	return j
}

func (j *Jobs) addLines(lines *json.Decoder) {
	var header jobexport.Header
	if lines.Decode(&header) != nil {
		return
	}
	j.Lineage = header.Lineage
	for {
		var line jobexport.Line
		if lines.Decode(&line) != nil || line.Record == nil {
			return
		}
		j.Add(line.Record)
	}
}
