package consul

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"strconv"

	contrib "github.com/dapr/components-contrib/nameresolution"
	library "github.com/dapr/components-contrib/nameresolution/hashicorp/consul"
	"github.com/dapr/kit/config"
	"github.com/hashicorp/consul/api"
)

// declared is spec.nameResolution.configuration. The library's types have exactly the fields that Dapr reads.
type declared struct {
	Client               *library.Config
	Checks               []*library.AgentServiceCheck
	Tags                 []string
	Meta                 map[string]string
	QueryOptions         *library.QueryOptions
	AdvancedRegistration *library.AgentServiceRegistration
	DaprPortMetaKey      string
	SelfRegister         bool
	SelfDeregister       bool
	UseCache             bool
}

type settings struct {
	client     *api.Config
	query      *api.QueryOptions
	service    *api.AgentServiceRegistration // nil if something else registers the sidecar
	portKey    string
	deregister bool
	useCache   bool
	warnings   []string
}

// serviceID is the ID under which the agent keeps the service.
func (s *settings) serviceID() string { return cmp.Or(s.service.ID, s.service.Name) }

func readSettings(md contrib.Metadata) (s settings, err error) {
	var d declared
	normal, err := config.Normalize(md.Configuration)
	if err == nil {
		err = convert(normal, &d)
	}
	if err != nil {
		return s, fmt.Errorf("configuration: %w", err)
	}
	s = settings{portKey: cmp.Or(d.DaprPortMetaKey, "DAPR_PORT"), deregister: d.SelfDeregister, useCache: d.UseCache}

	s.client = new(api.Config)
	if d.Client == nil {
		s.client = api.DefaultConfig()
	}
	s.query = &api.QueryOptions{UseCache: d.QueryOptions == nil}
	if err := errors.Join(convert(d.Client, s.client), convert(d.QueryOptions, s.query)); err != nil {
		return s, fmt.Errorf("configuration: %w", err)
	}
	if s.query.Namespace != "" || s.query.Partition != "" {
		s.warnings = append(s.warnings, "queryOptions.namespace and queryOptions.partition have no effect, as in Dapr: set CONSUL_NAMESPACE and CONSUL_PARTITION")
	}
	s.query.Namespace, s.query.Partition = "", ""
	s.query.WaitIndex, s.query.WaitHash = 0, "" // a call must not wait for a change
	if s.client.TLSConfig.InsecureSkipVerify {
		s.warnings = append(s.warnings, "insecureSkipVerify is set, so anyone on the way can pose as the agent")
	}

	service, err := d.service(md.Instance)
	if service == nil {
		return s, err
	}
	if md.Properties["private"] != "" {
		s.warnings = append(s.warnings, "this sidecar refuses the calls of sidecars that find it in Consul: start it with daprd, "+
			"or give dapr run DAPR_SAME_USER_ONLY=false and --dapr-listen-addresses 0.0.0.0")
	}
	s.service = new(api.AgentServiceRegistration)
	if err := convert(service, s.service); err != nil {
		return s, fmt.Errorf("configuration: %w", err)
	}
	copyArgs(service, s.service)
	s.service.Meta = make(map[string]string)
	maps.Copy(s.service.Meta, service.Meta)
	s.service.Meta[s.portKey] = strconv.Itoa(md.Instance.DaprInternalPort)
	return s, nil
}

// service returns what the sidecar registers, or nil.
func (d *declared) service(me contrib.Instance) (*library.AgentServiceRegistration, error) {
	if d.AdvancedRegistration != nil || !d.SelfRegister {
		return d.AdvancedRegistration, nil
	}
	if me.DaprHTTPPort == 0 {
		return nil, errors.New("selfRegister needs the HTTP API on a TCP port: do without --unix-domain-socket, or use advancedRegistration")
	}
	httpPort := strconv.Itoa(me.DaprHTTPPort)
	id := me.AppID + "-" + me.Address + "-" + httpPort
	checks := d.Checks
	if len(checks) == 0 {
		checks = []*library.AgentServiceCheck{{
			Name: "Dapr Health Status", CheckID: "daprHealth:" + id, Interval: "15s",
			HTTP: "http://" + net.JoinHostPort(me.Address, httpPort) + "/v1.0/healthz?appid=" + me.AppID,
		}}
	}
	return &library.AgentServiceRegistration{ID: id, Name: me.AppID, Address: me.Address, Port: me.AppPort, Checks: checks, Tags: d.Tags, Meta: d.Meta}, nil
}

// convert copies the fields that have the same name in JSON. It leaves to alone if from is nil.
func convert(from, to any) error {
	text, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, to)
}

// copyArgs copies the commands of script checks, the only field that has another name in the JSON of Consul's types.
func copyArgs(from *library.AgentServiceRegistration, to *api.AgentServiceRegistration) {
	if from.Check != nil {
		to.Check.Args = from.Check.Args
	}
	for i, check := range from.Checks {
		if check != nil {
			to.Checks[i].Args = check.Args
		}
	}
	if from.Connect != nil && from.Connect.SidecarService != nil {
		copyArgs(from.Connect.SidecarService, to.Connect.SidecarService)
	}
}
