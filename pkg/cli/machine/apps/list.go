// Package apps lists, restarts and stops the apps that run on this machine. It also keeps the starts and crashes of
// each, and the apps that have no sidecar.
package apps

import (
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// Instance is a running sidecar with its app. The JSON names are a contract with the tools
// that read them.
type Instance struct {
	AppID          string `json:"appId"`
	HTTPPort       int    `json:"httpPort"`
	GRPCPort       int    `json:"grpcPort"`
	AppPort        int    `json:"appPort"`
	MetricsEnabled bool   `json:"metricsEnabled"`
	Command        string `json:"command"`
	// Age and Created are set by "dapr list".
	Age      string `json:"age"`
	Created  string `json:"created"`
	DaprdPID int    `json:"daprdPid"`
	// CLIPID and AppPID are 0 if they are not known or the process has ended.
	CLIPID             int    `json:"cliPid"`
	AppPID             int    `json:"appPid"`
	MaxRequestBodySize int64  `json:"maxRequestBodySize"` // bytes
	HTTPReadBufferSize int64  `json:"httpReadBufferSize"` // bytes
	RunTemplatePath    string `json:"runTemplatePath"`
	AppLogPath         string `json:"appLogPath"`
	DaprdLogPath       string `json:"daprdLogPath"`
	RunTemplateName    string `json:"runTemplateName"`
	// Outdated says which components are in use in an old version, and why.
	Outdated string `json:"outdated,omitempty"`
	// AppExitCode and Status, such as "exited with code 3", are set while an app that has exited waits
	// for its next start.
	AppExitCode *int   `json:"appExitCode,omitempty"`
	Status      string `json:"status,omitempty"`

	// Started is when the sidecar started.
	Started time.Time `json:"-"`
}

// List returns the running sidecars on this machine, sorted by app id and start time.
func List(l layout.Layout) ([]Instance, error) {
	running, err := instances.List(l.Instances())
	if err != nil {
		return nil, err
	}
	list := make([]Instance, 0, len(running))
	for _, entry := range running {
		i := describe(entry)
		// The metadata still has the ids of processes that may have ended.
		if i.abandoned() {
			i.CLIPID = 0
			if !process.Alive(i.AppPID) {
				i.AppPID = 0
			}
		}
		list = append(list, i)
	}
	return list, nil
}

func describe(i instances.Instance) Instance {
	described := Instance{
		AppID:              i.AppID,
		HTTPPort:           i.HTTPPort,
		GRPCPort:           i.GRPCPort,
		AppPort:            i.AppPort,
		MetricsEnabled:     i.MetricsEnabled,
		Command:            i.Extended[instances.KeyAppCommand],
		DaprdPID:           i.PID,
		CLIPID:             pid(i.Extended[instances.KeyCLIPID]),
		AppPID:             pid(i.Extended[instances.KeyAppPID]),
		MaxRequestBodySize: i.MaxBodySize,
		HTTPReadBufferSize: i.ReadBufferSize,
		RunTemplatePath:    i.Extended[instances.KeyRunFile],
		AppLogPath:         i.Extended[instances.KeyAppLog],
		DaprdLogPath:       i.Extended[instances.KeySidecarLog],
		RunTemplateName:    i.Extended[instances.KeyRunName],
		Outdated:           i.Extended["outdated"],
		Started:            i.Started,
	}
	if code, exited := i.AppExitCode(); exited {
		described.AppExitCode, described.Status = &code, "exited with code "+strconv.Itoa(code)
	}
	return described
}

// pid parses a process id. It returns 0 if s is not valid.
func pid(s string) int {
	n, err := strconv.Atoi(s)
	if err != nil || n < 0 {
		return 0
	}
	return n
}

// Abandoned reports whether a sidecar still runs although its "dapr run" has ended.
func Abandoned(i instances.Instance) bool { return describe(i).abandoned() }

// abandoned checks the parent of the sidecar, because the process id of a CLI that has
// ended may belong to another process now.
func (i Instance) abandoned() bool {
	return i.CLIPID > 0 && process.Alive(i.DaprdPID) && !process.IsChild(i.DaprdPID, i.CLIPID)
}

// StandardInput is the path of a run file that was read from the standard input.
const StandardInput = "-"
