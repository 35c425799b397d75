package schedulerapi

import (
	"encoding/json"
	"strings"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
)

// CronPrefix begins the name of the job of a cron binding with oncePerApp. The binding's name follows it.
const CronPrefix = reservedactor.Prefix + "cron."

// IsCron reports whether the job with a name belongs to a cron binding. Sidecars create such a job again if it is lost.
func IsCron(job string) bool { return strings.HasPrefix(job, CronPrefix) }

// Cron is what a cron binding wants its job to be.
type Cron struct {
	Schedule string `json:"schedule"`
	Collapse bool   `json:"collapse,omitempty"`
}

// Crons has the cron bindings that a sidecar reads, by the names of their jobs.
type Crons map[string]Cron

// SetCrons adds them to the first message of a stream. Their firings go to other streams of the app only while no stream
// with the binding can take them.
func SetCrons(initial *schedulerv1.WatchJobsRequestInitial, crons Crons) {
	if len(crons) > 0 {
		text, _ := json.Marshal(crons) // strings and booleans always encode
		cronsField.add(initial, protowire.AppendBytes(nil, text))
	}
}

// CronsOf returns what SetCrons has put into a message, or nil.
func CronsOf(initial *schedulerv1.WatchJobsRequestInitial) (crons Crons) {
	text, _ := protowire.ConsumeBytes(cronsField.find(initial))
	if json.Unmarshal(text, &crons) != nil {
		return nil
	}
	return crons
}
