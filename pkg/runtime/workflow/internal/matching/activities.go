package matching

import (
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"
)

// missingActivity has the messages of the SDKs for Go, Python, JavaScript (up to 3.18, and later), Java and .NET, as
// formats for the activity's name.
var missingActivity = []string{
	"no task activity named '%s' was registered", "Activity function named '%s' was not registered!", "Activity function '%s' is not registered.",
	"Activity '%s' is not registered.", "No activity task named '%s' is registered.", "Activity '%s' not found",
}

// CheckActivity returns an error if the setting is on and the worker lacks an activity. The caller must then drop the
// result and try again later: once stored, the failure would outlast a rollback.
func (m *Matcher) CheckActivity(req *protos.ActivityRequest, res *protos.ActivityResponse) error {
	failure := res.GetFailureDetails()
	if failure == nil || !m.o.Stalls() {
		return nil
	}
	for _, format := range missingActivity {
		if failure.GetErrorMessage() == fmt.Sprintf(format, req.GetName()) {
			return fmt.Errorf("the worker has not registered the activity %s", req.GetName())
		}
	}
	return nil
}
