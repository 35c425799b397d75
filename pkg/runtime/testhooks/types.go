package testhooks

import (
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/system/semaphores"
)

// These values travel between the processes of a test run, so package testapi defines and documents them.
type (
	// Prober is a part that reports its work in the background.
	Prober = testapi.Prober
	// Probe is the question to a Prober.
	Probe = testapi.Probe
	// Status is the response of a Prober.
	Status = testapi.Status
	// Series is the firings of a timer or a cron binding.
	Series = testapi.Series
	// Drainer is a part that gives up what it holds in a reset.
	Drainer = testapi.Drainer
	// Site is where a fault can hit.
	Site = testapi.Site
	// Injected is the error of a fault.
	Injected = testapi.Injected
	// Call is a recorded attempt of a call.
	Call = testapi.Call
	// Event is a recorded event.
	Event = testapi.Event
)

// The kinds of work in a Status.
const (
	Running   = testapi.Running
	Workflow  = testapi.Workflow
	Collected = testapi.Collected
	Waiting   = testapi.Waiting
)

const (
	// InjectedType is the type of the failure of an activity that a fault has hit.
	InjectedType = testapi.InjectedType
	// MaxContent limits a recorded body, in bytes.
	MaxContent = testapi.MaxContent
	// QuickRetries is how many retries Shorten shortens.
	QuickRetries = testapi.QuickRetries
	// RateHandOver is the real time that the work behind a rate gets to begin, once the rate has room.
	RateHandOver = testapi.RateHandOver
	// DisposableSetting marks the stores that a reset empties.
	DisposableSetting = testapi.DisposableSetting
	// TopicPrefixSetting is the setting that keeps the topics of replaced pub/sub components apart.
	TopicPrefixSetting = testapi.TopicPrefixSetting
)

// ProbeRates lets the rates of a Set follow the clock, and reports when one of them has room for a waiter.
func ProbeRates(rates *semaphores.Set, s *Status) { testapi.ProbeRates(rates, s) }
