package backupapi

import (
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// AppID is that of the transfer sidecar in a backup's pod. It may call schedulerapi.EntriesService and the methods below
// for all apps of its namespace. Whoever can create such a pod could also give it the ID of any of these apps.
const AppID = "dapr-project-backup"

// A capture has each entry of a namespace that has existed at some time between its beginning and its end. Two lists would
// miss a job that is created after the first, and has fired before the second. A namespace has one capture at a time.
// All three methods take a CaptureCall, and fail with FailedPrecondition if the scheduler has lost the capture.
const (
	captureService = "dapr.scheduler.capture.v1.Capture"

	BeginCapture schedulerapi.Method = captureService + "/Begin"
	EndCapture   schedulerapi.Method = captureService + "/End"
	// ListCapture responds with a stateapi.EntriesPage of one app.
	ListCapture schedulerapi.Method = captureService + "/List"
)

// CaptureCall names a capture, whose ID the caller chooses. Only ListCapture needs the app and the query.
type CaptureCall struct {
	stateapi.ListCall

	ID string `json:"id"`
}

// SchedulerPath precedes one of SchedulerMethods in a POST, with which the sidecar passes a call on to the scheduler.
// The sidecar responds with 501 if it has no scheduler.
const SchedulerPath = "/v1.0-alpha1/transfer/call/"

// SchedulerMethods returns the methods that the sidecar passes on.
func SchedulerMethods() []schedulerapi.Method {
	return []schedulerapi.Method{
		BeginCapture, EndCapture, ListCapture,
		schedulerapi.EntriesList, schedulerapi.EntriesPut, schedulerapi.EntriesDelete, schedulerapi.EntriesBind,
	}
}
