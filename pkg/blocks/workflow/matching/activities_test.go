package matching

import (
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
)

func TestBothEnginesOfJavaScriptReportAMissingActivity(t *testing.T) {
	m := &Matcher{o: Options{Stalls: func() bool { return true }}}
	for message, missing := range map[string]bool{
		"Activity function 'ship' is not registered.": true,
		"Activity 'ship' is not registered.":          true,
		"Activity 'pack' is not registered.":          false,
	} {
		err := m.CheckActivity(&protos.ActivityRequest{Name: "ship"}, &protos.ActivityResponse{FailureDetails: &protos.TaskFailureDetails{ErrorMessage: message}})
		assert.Equal(t, missing, err != nil, message)
	}
}
