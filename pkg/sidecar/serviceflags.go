package sidecar

import (
	"fmt"
	"net"
	"strings"

	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

const (
	placementFlag, placementPort = "placement-host-address", "50005"
	schedulerFlag, schedulerPort = "scheduler-host-address", "50006"
	// maxSchedulerStreams limits --scheduler-job-streams.
	maxSchedulerStreams = 100
)

// serviceFlags are the flags that say where placement and the scheduler are, as they were given.
type serviceFlags struct {
	placement, actors, reminders string
	scheduler                    []string
}

func (o *Options) addServiceFlags(f *pflag.FlagSet) *serviceFlags {
	s := &serviceFlags{}
	f.StringVar(&s.placement, placementFlag, "", "addresses of placement, which actors need, separated by commas")
	f.StringArrayVar(&s.scheduler, schedulerFlag, nil, "addresses of the scheduler, which jobs and reminders need, separated by commas")
	f.StringVar(&s.actors, "actors-service", "", "placement:ADDRESSES, in place of --"+placementFlag)
	f.StringVar(&s.reminders, "reminders-service", "", "scheduler:ADDRESSES, in place of --"+schedulerFlag)
	f.IntVar(&o.SchedulerStreams, "scheduler-job-streams", schedulerclient.DefaultStreams, "number of streams on which each scheduler sends jobs and reminders")
	f.Duration("actors-placement-startup-timeout", 0, "no effect: the sidecar connects to placement at once, and never waits for the scheduler to offer it")
	return s
}

// readServices sets the addresses of placement and the scheduler.
func (o *Options) readServices(s *serviceFlags, given func(string) bool, env LookupEnv) {
	o.LocalService, o.LocalStarter = env.get(localservice.FolderEnv), env.get(localservice.StarterEnv)
	placement, scheduler := o.service("actors-service", s.actors, "placement"), o.service("reminders-service", s.reminders, "scheduler")
	if given(placementFlag) {
		placement = s.placement
	}
	switch {
	case given(schedulerFlag):
		scheduler = strings.Join(s.scheduler, ",")
	case scheduler == "":
		scheduler = env.get("DAPR_SCHEDULER_HOST_ADDRESS_DNS_A")
	}
	o.PlacementAddresses, o.SchedulerAddresses = addressList(placement, placementPort), addressList(scheduler, schedulerPort)
	o.placementOff = given(placementFlag) && len(o.PlacementAddresses) == 0
	o.schedulerOff = given(schedulerFlag) && len(o.SchedulerAddresses) == 0

	// These are no errors, because command lines with such values have worked in a released version.
	if o.SchedulerStreams < 1 || o.SchedulerStreams > maxSchedulerStreams {
		o.Warnings = append(o.Warnings, fmt.Sprintf("flag --scheduler-job-streams %d has no effect: use 1 to %d", o.SchedulerStreams, maxSchedulerStreams))
		o.SchedulerStreams = schedulerclient.DefaultStreams
	}
	if o.DisseminateTimeout <= 0 {
		o.Warnings = append(o.Warnings, fmt.Sprintf("flag --actors-disseminate-timeout %s has no effect: use a time above zero, such as 30s", o.DisseminateTimeout))
		o.DisseminateTimeout = sidecaroption.DefaultDisseminateTimeout
	}
	if o.WakeTimeout < 0 {
		o.Warnings = append(o.Warnings, fmt.Sprintf("flag --wake-timeout %s has no effect: use a time such as 60s, or 0 to hold no calls", o.WakeTimeout))
		o.WakeTimeout = sidecaroption.DefaultWakeTimeout
	}
	if why := o.whyNoScheduler(); o.WakeOnCall && why != "" {
		o.Warnings = append(o.Warnings, "flag --wake-on-call has no effect, because "+why)
	}
}

// service returns the addresses in a value of the form NAME:ADDRESSES. It warns if the name is another one.
func (o *Options) service(flag, value, name string) string {
	named, addresses, _ := strings.Cut(value, ":")
	if value != "" && named != name {
		o.Warnings = append(o.Warnings, fmt.Sprintf("flag --%s %q has no effect: the only such service is %s", flag, value, name))
		return ""
	}
	return addresses
}

// addressList splits a list of addresses, and adds the port where there is none. Charts and scripts write
// "no address" also as a pair of quotes.
func addressList(list, port string) []string {
	var all []string
	for _, address := range spelling.List(list) {
		if address = strings.TrimPrefix(strings.Trim(address, "\"' \t"), "dns:///"); address == "" {
			continue
		}
		if _, _, err := net.SplitHostPort(address); err != nil {
			address = net.JoinHostPort(strings.Trim(address, "[]"), port)
		}
		all = append(all, address)
	}
	return all
}

// whyNoPlacement says why the sidecar has no placement, and how it gets one. It is empty if it has one.
func (o *Options) whyNoPlacement() string {
	return o.whyNo("placement service", placementFlag, o.PlacementAddresses, o.placementOff)
}

// whyNoScheduler is like whyNoPlacement.
func (o *Options) whyNoScheduler() string {
	return o.whyNo("scheduler", schedulerFlag, o.SchedulerAddresses, o.schedulerOff)
}

func (o *Options) whyNo(service, flag string, addresses []string, off bool) string {
	switch {
	case off:
		return fmt.Sprintf("this sidecar has no %s, because --%s is empty: remove that setting, or give it an address", service, flag)
	case len(addresses) > 0 || o.LocalService != "":
		return ""
	case o.Mode == ModeKubernetes:
		return fmt.Sprintf("this sidecar has no %s: install one with \"dapr upgrade -k\" and restart the pod, and check that the annotation dapr.io/%s is not empty", service, flag)
	case flag == schedulerFlag && len(o.PlacementAddresses) > 0: // as in a Compose file from before Dapr 1.15
		return "this sidecar has no scheduler, which jobs, reminders and workflows need beside placement: add a service \"scheduler\" with the same image, " +
			"a volume at /var/lock and the command \"/scheduler --etcd-data-dir /var/lock/dapr/scheduler --override-broadcast-host-port scheduler:50006\", " +
			"and give daprd --scheduler-host-address scheduler:50006"
	}
	return fmt.Sprintf("this sidecar has no %s: start the app with \"dapr run\", or give daprd --%s", service, flag)
}
