// Package standalone has other names for what the packages below it give: these install the runtime on
// this machine, and run, list and stop apps with their sidecars.
//
// Deprecated: The code is in the packages below this one. This package stays for programs that import it.
package standalone

import (
	"context"
	"io"
	"os"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/apps"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/install"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/local"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/logs"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/runner"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/instances"
	"github.com/hyperdapr/dapr/pkg/localservice"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/zipkin"
)

type (
	// Layout is [layout.Layout].
	Layout = layout.Layout
	// Call is [sidecarapi.Call].
	Call = sidecarapi.Call
	// Event is [sidecarapi.Event].
	Event = sidecarapi.Event
	// LogsOptions is [logs.ShowOptions].
	LogsOptions = logs.ShowOptions
	// Condition is [install.Condition].
	Condition = install.Condition
	// Program is [install.Program].
	Program = install.Program
	// Inspection is [install.Inspection].
	Inspection = install.Inspection
	// Outcome is [install.Outcome].
	Outcome = install.Outcome
	// InitReport is [install.InitReport].
	InitReport = install.InitReport
	// InitOptions is [install.InitOptions].
	InitOptions = install.InitOptions
	// Source is [install.Source].
	Source = install.Source
	// Removal is [install.Removal].
	Removal = install.Removal
	// Kept is [install.Kept].
	Kept = install.Kept
	// TraceQuery is [local.TraceQuery].
	TraceQuery = local.TraceQuery
	// Instance is [apps.Instance].
	Instance = apps.Instance
	// Component is [apps.Component].
	Component = apps.Component
	// Background is [runner.Background].
	Background = runner.Background
	// RunOptions is [runner.RunOptions].
	RunOptions = runner.RunOptions
	// Restart is [runner.Restart].
	Restart = runner.Restart
	// Stage is [runner.Stage].
	Stage = runner.Stage
	// Destination is [runner.Destination].
	Destination = runner.Destination
	// Streams is [runner.Streams].
	Streams = runner.Streams
	// Reporter is [runner.Reporter].
	Reporter = runner.Reporter
	// RunFile is [runner.RunFile].
	RunFile = runner.RunFile
)

// Constants of the packages below.
const (
	FolderName        = layout.FolderName
	DefaultGrace      = process.DefaultGrace
	Current           = install.Current
	Other             = install.Other
	Missing           = install.Missing
	Damaged           = install.Damaged
	Foreign           = install.Foreign
	Installed         = install.Installed
	Upgraded          = install.Upgraded
	Downgraded        = install.Downgraded
	Replaced          = install.Replaced
	Repaired          = install.Repaired
	Unchanged         = install.Unchanged
	ComponentOK       = apps.ComponentOK
	ComponentNotOpen  = apps.ComponentNotOpen
	ComponentOutdated = apps.ComponentOutdated
	ComponentUnused   = apps.ComponentUnused
	StandardInput     = apps.StandardInput
	RestartNever      = runner.RestartNever
	RestartOnFailure  = runner.RestartOnFailure
	RestartAlways     = runner.RestartAlways
	Started           = runner.Started
	Healthy           = runner.Healthy
	Completed         = runner.Completed
	ToBoth            = runner.ToBoth
	ToFile            = runner.ToFile
	ToConsole         = runner.ToConsole
)

// Errors of the packages below.
var (
	ErrAppNotFound = sidecarapi.ErrAppNotFound
	ErrNoTraces    = local.ErrNoTraces
)

// Invoke calls [sidecarapi.Invoke].
//
// Deprecated: Use [sidecarapi.Client.Invoke].
func Invoke(ctx context.Context, l Layout, call Call) (io.ReadCloser, error) {
	return sidecarapi.Invoke(ctx, l, call)
}

// Publish calls [sidecarapi.Publish].
//
// Deprecated: Use [sidecarapi.Client.Publish].
func Publish(ctx context.Context, l Layout, call Call, e Event) error {
	return sidecarapi.Publish(ctx, l, call, e)
}

// Subscribe calls [sidecarapi.Subscribe].
//
// Deprecated: Use [sidecarapi.Client.Subscribe].
func Subscribe(ctx context.Context, l Layout, call Call, pubsub, topic string) (lines io.ReadCloser, err error) {
	return sidecarapi.Subscribe(ctx, l, call, pubsub, topic)
}

// Watch calls [process.Watch].
func Watch(ctx context.Context, r io.Reader) error {
	return process.Watch(ctx, r)
}

// Logs calls [logs.Show].
func Logs(ctx context.Context, l Layout, w io.Writer, o LogsOptions) error {
	return logs.Show(ctx, l, w, o)
}

// Init calls [install.Init].
func Init(ctx context.Context, l Layout, s Source, opts InitOptions) (*InitReport, error) {
	return install.Init(ctx, l, s, opts)
}

// Initialised calls [install.Initialised].
func Initialised(l Layout) bool {
	return install.Initialised(l)
}

// Inspect calls [install.Inspect].
func Inspect(l Layout, s Source) (*Inspection, error) {
	return install.Inspect(l, s)
}

// Repair calls [install.Repair].
func Repair(ctx context.Context, l Layout, s Source) (*InitReport, error) {
	return install.Repair(ctx, l, s)
}

// Leftovers calls [install.Leftovers].
func Leftovers(l Layout) ([]string, error) {
	return install.Leftovers(l)
}

// RemoveLeftovers calls [install.RemoveLeftovers].
func RemoveLeftovers(l Layout) (removed []string, err error) {
	return install.RemoveLeftovers(l)
}

// ForeignFiles calls [install.ForeignFiles].
func ForeignFiles(l Layout) ([]string, error) {
	return install.ForeignFiles(l)
}

// Processes calls [install.Processes].
func Processes(program string) ([]int, error) {
	return install.Processes(program)
}

// RuntimeVersion calls [install.RuntimeVersion].
func RuntimeVersion(ctx context.Context, l Layout, env []string) string {
	return install.RuntimeVersion(ctx, l, env)
}

// RuntimeBuildInfo calls [install.RuntimeBuildInfo].
func RuntimeBuildInfo(ctx context.Context, l Layout, env []string) string {
	return install.RuntimeBuildInfo(ctx, l, env)
}

// NewSource calls [install.NewSource].
func NewSource(executable string) Source {
	return install.NewSource(executable)
}

// FindDaprd calls [install.FindDaprd].
func FindDaprd(ctx context.Context, l Layout, s Source) (string, error) {
	return install.FindDaprd(ctx, l, s)
}

// PlanRemoval calls [install.PlanRemoval].
func PlanRemoval(l Layout, all bool) (*Removal, error) {
	return install.PlanRemoval(l, all)
}

// RedisPort calls [local.RedisPort].
func RedisPort(c *resource.Component) int {
	return local.RedisPort(c)
}

// LocalStatus calls [local.Status].
func LocalStatus(ctx context.Context, l Layout) (status localservice.Status, pid int, err error) {
	return local.Status(ctx, l)
}

// StopLocal calls [local.Stop].
func StopLocal(ctx context.Context, l Layout) error {
	return local.Stop(ctx, l)
}

// LocalAddress calls [local.Address].
func LocalAddress(value string) string {
	return local.Address(value)
}

// Traces calls [local.Traces].
func Traces(ctx context.Context, l Layout, env []string, q TraceQuery) (traces [][]zipkin.Span, err error) {
	return local.Traces(ctx, l, env, q)
}

// Trace calls [local.Trace].
func Trace(ctx context.Context, l Layout, env []string, id string) (spans []zipkin.Span, err error) {
	return local.Trace(ctx, l, env, id)
}

// Components calls [apps.Components].
func Components(l Layout) ([]Component, error) {
	return apps.Components(l)
}

// List calls [apps.List].
func List(l Layout) ([]Instance, error) {
	return apps.List(l)
}

// Abandoned calls [apps.Abandoned].
func Abandoned(i instances.Instance) bool {
	return apps.Abandoned(i)
}

// Stop calls [apps.Stop].
func Stop(ctx context.Context, l Layout, appID string) error {
	return apps.Stop(ctx, l, appID)
}

// StopFile calls [apps.StopFile].
func StopFile(ctx context.Context, l Layout, path string, appIDs []string) ([]string, error) {
	return apps.StopFile(ctx, l, path, appIDs)
}

// Run calls [runner.Run].
func Run(ctx context.Context, o RunOptions, s Streams) (code int, err error) {
	return runner.Run(ctx, o, s)
}

// RunTogether calls [runner.RunTogether].
func RunTogether(ctx context.Context, f RunFile, s Streams) (code int, err error) {
	return runner.RunTogether(ctx, f, s)
}

// Detach calls [runner.Detach].
func Detach(command, env []string, in io.Reader, out io.Writer, signals <-chan os.Signal) (code int, err error) {
	return runner.Detach(command, env, in, out, signals)
}

// NewBackground calls [runner.NewBackground].
func NewBackground(to io.Writer) *Background {
	return runner.NewBackground(to)
}

// Destinations calls [runner.Destinations].
func Destinations() []string {
	return runner.Destinations()
}

// AppProtocols calls [runner.AppProtocols].
func AppProtocols() []string {
	return runner.AppProtocols()
}

// LogLevels calls [runner.LogLevels].
func LogLevels() []string {
	return runner.LogLevels()
}

// Outbound calls [sidecarapi.Client.Outbound] for a sidecar in the registry.
func Outbound(ctx context.Context, i instances.Instance) (ready bool, reason string, err error) {
	return sidecarapi.Of(i).Outbound(ctx)
}
