package schedulerapi

import (
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// This file has our extensions of Dapr's scheduler protocol: fields, enum values and gRPC services. This file
// lists them all, and the other files have their messages and calls. Only the messages of EntriesService are
// elsewhere, in package stateapi.
//
// The numbers and names are stored and sent to other releases, so they never change. A program that does not know a
// field ignores it, and one that does not know a service responds with Unimplemented.

// A field is an index of fields.
type field int

const (
	collapseField field = iota
	sidecarField
	exactJSONField
	stampField
	workflowField
	plannedField
	briefField
	optionalField
	cronsField
)

// The messages that have fields of ours.
const (
	jobMessage      = "dapr.proto.scheduler.v1.Job"
	jobTarget       = "dapr.proto.scheduler.v1.JobTargetMetadata"
	scheduleRequest = "dapr.proto.scheduler.v1.ScheduleJobRequest"
	getResponse     = "dapr.proto.scheduler.v1.GetJobResponse"
	listRequest     = "dapr.proto.scheduler.v1.ListJobsRequest"
	namedJob        = "dapr.proto.scheduler.v1.NamedJob"
	watchInitial    = "dapr.proto.scheduler.v1.WatchJobsRequestInitial"
	watchResponse   = "dapr.proto.scheduler.v1.WatchJobsResponse"
	jobData         = "google.protobuf.Any"
	forwardedFiring = "dapr.proto.internals.v1.Reminder"
)

// fields are the fields that we add to Dapr's messages. Protobuf carries unknown fields along, so those of a job are
// stored, listed and exported with it.
var fields = [...]struct {
	number   protowire.Number
	kind     protowire.Type
	messages []protoreflect.FullName
}{
	collapseField:  {10001, protowire.VarintType, []protoreflect.FullName{jobMessage}},
	sidecarField:   {10001, protowire.BytesType, []protoreflect.FullName{watchInitial}},
	exactJSONField: {10001, protowire.BytesType, []protoreflect.FullName{jobData}},
	stampField:     {10002, protowire.Fixed64Type, []protoreflect.FullName{getResponse, watchResponse, forwardedFiring}},
	workflowField:  {10003, protowire.BytesType, []protoreflect.FullName{jobMessage, jobTarget, watchResponse}},
	plannedField:   {10004, protowire.VarintType, []protoreflect.FullName{watchResponse}},
	briefField:     {10010, protowire.Fixed32Type, []protoreflect.FullName{listRequest, namedJob}},
	optionalField:  {10011, protowire.VarintType, []protoreflect.FullName{scheduleRequest}},
	cronsField:     {10012, protowire.BytesType, []protoreflect.FullName{watchInitial}},
}

// The values that we add to Dapr's enums.
const (
	// GivenBack is the result with which a sidecar returns a firing that it has not run.
	GivenBack schedulerv1.WatchJobsRequestResultStatus = 10001
	// NoHandler is the result of a firing for which the replica's app has no handler, which another version may have. It
	// uses up no retry. An older scheduler of ours counts a failure.
	NoHandler schedulerv1.WatchJobsRequestResultStatus = 10002
	// WorkflowJobs among the types that a stream accepts asks for the firings of the jobs that start a workflow. No
	// other stream gets them.
	WorkflowJobs schedulerv1.JobTargetType = 10003
)

// The services that we add, each with its methods. PermitsHold is a stream of protobuf messages. The other methods are
// unary, and their messages are JSON in a BytesValue.
const (
	// AdminService reaches the jobs of all apps, so no app may call it.
	AdminService        = "dapr.scheduler.admin.v1.Admin"
	AdminList    Method = AdminService + "/List"
	AdminGet     Method = AdminService + "/Get"
	AdminDelete  Method = AdminService + "/Delete"
	AdminImport  Method = AdminService + "/Import"

	// PermitsService counts what runs on all replicas of an app.
	PermitsService        = "dapr.scheduler.permits.v1.Permits"
	PermitsHold    Method = PermitsService + "/Hold"

	// DemandService says how much work each app has. It reaches all apps, so no app may call it.
	DemandService        = "dapr.scheduler.demand.v1.Demand"
	DemandList    Method = DemandService + "/List"
	DemandGet     Method = DemandService + "/Get"

	// ReportsService takes the work of sidecars.
	ReportsService        = "dapr.scheduler.demand.v1.Reports"
	ReportsSend    Method = ReportsService + "/Send"

	// WakeupService knows which apps without replicas start when they are called.
	WakeupService         = "dapr.scheduler.wakeup.v1.Wakeup"
	WakeupAnnounce Method = WakeupService + "/Announce"
	WakeupFind     Method = WakeupService + "/Find"

	// RecoveryService knows which apps have recovered since the scheduler lost data.
	RecoveryService        = "dapr.scheduler.recovery.v1.Recovery"
	RecoveryCheck   Method = RecoveryService + "/Check"
	RecoveryDone    Method = RecoveryService + "/Done"

	// EntriesService moves the jobs and reminders of one app, and knows which actor store they belong to.
	EntriesService        = "dapr.scheduler.entries.v1.Entries"
	EntriesList    Method = EntriesService + "/List"
	EntriesPut     Method = EntriesService + "/Put"
	EntriesDelete  Method = EntriesService + "/Delete"
	EntriesBind    Method = EntriesService + "/Bind"
	EntriesOrigin  Method = EntriesService + "/Origin"

	// ReplicaService is the gRPC service of one replica, on its admin port. Its calls do not go to the leader.
	ReplicaService        = "dapr.scheduler.recovery.v1.Replica"
	ReplicaPromote Method = ReplicaService + "/Promote"
)
