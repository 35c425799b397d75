//go:build kubernetes

package kubernetes

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/netpolicy"
)

// policiesAllowAllConnections evaluates the chart's NetworkPolicies for the connections that pods have opened to the
// control plane, because the cluster does not enforce them. It waits for those in want, such as "node > dapr-operator:api".
func (c cluster) policiesAllowAllConnections(t *testing.T, namespace string, want ...string) {
	t.Helper()
	var policies []networkingv1.NetworkPolicy
	rendered := c.helm(t, "template", "dapr", "../../embed/chart", "-n", namespace, "--show-only", "templates/networkpolicy.yaml",
		"--set", "networkPolicy.enabled=true,schedulerBackup.enabled=true")
	for _, document := range strings.Split(rendered, "---\n")[1:] {
		var policy networkingv1.NetworkPolicy
		require.NoError(t, yaml.UnmarshalStrict([]byte(document), &policy))
		policies = append(policies, policy)
	}
	require.NotEmpty(t, policies)

	seen := make(map[string]bool)
	eventually.NoError(t, 2*time.Minute, func() error {
		var pods corev1.PodList
		require.NoError(t, json.Unmarshal([]byte(c.kubectl(t, "get", "pods", "-A", "-o", "json")), &pods))
		ports := c.controlPlanePorts(t, namespace, pods.Items)
		for i := range pods.Items {
			from := &pods.Items[i]
			for _, address := range c.dialed(t, from) {
				if to, known := ports[address]; known {
					name := fmt.Sprintf("%s > %s:%s", from.Labels["app"], to.pod.Labels["app"], to.port.Name)
					require.True(t, netpolicy.Allows(t, policies, from, to.pod, to.port.ContainerPort), "the policies would block %s", name)
					seen[name] = true
				}
			}
		}
		if i := slices.IndexFunc(want, func(name string) bool { return !seen[name] }); i >= 0 {
			return fmt.Errorf("there is no connection %s, only %v", want[i], seen)
		}
		return nil
	})
	t.Log(strings.Join(slices.Sorted(maps.Keys(seen)), "\n"))
}

type podPort struct {
	port corev1.ContainerPort
	pod  *corev1.Pod
}

// controlPlanePorts returns the ports of the pods in a namespace, by their own addresses and those of their Services.
func (c cluster) controlPlanePorts(t *testing.T, namespace string, pods []corev1.Pod) map[string]podPort {
	t.Helper()
	var services corev1.ServiceList
	require.NoError(t, json.Unmarshal([]byte(c.kubectl(t, "get", "services", "-n", namespace, "-o", "json")), &services))
	ports := make(map[string]podPort)
	for i := range pods {
		p := &pods[i]
		if p.Namespace != namespace {
			continue
		}
		for _, port := range p.Spec.Containers[0].Ports {
			ports[fmt.Sprint(p.Status.PodIP, ":", port.ContainerPort)] = podPort{port, p}
			for _, s := range services.Items {
				for _, exposed := range s.Spec.Ports {
					if s.Spec.Selector["app"] == p.Labels["app"] && exposed.TargetPort.StrVal == port.Name {
						ports[fmt.Sprint(s.Spec.ClusterIP, ":", exposed.Port)] = podPort{port, p}
					}
				}
			}
		}
	}
	return ports
}

// dialed returns the other ends of a pod's IPv4 connections, including those that it has closed in the last minute.
func (c cluster) dialed(t *testing.T, of *corev1.Pod) (addresses []string) {
	t.Helper()
	if of.Spec.HostNetwork {
		return nil
	}
	var p pod
	p.Metadata.UID = string(of.UID)
	for pid, name := range c.processes(t, p) {
		if strings.HasPrefix(name, "runc") {
			continue // it may still be in the node's network
		}
		table, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/tcp", pid)) // the process may have ended
		for line := range strings.Lines(string(table)) {
			if fields := strings.Fields(line); len(fields) > 2 && strings.Contains(fields[2], ":") {
				addresses = append(addresses, fromHex(t, fields[2]))
			}
		}
	}
	return addresses
}

func fromHex(t *testing.T, address string) string {
	t.Helper()
	host, port, _ := strings.Cut(address, ":")
	n, err := strconv.ParseUint(host+port, 16, 48)
	require.NoError(t, err)
	var ip [4]byte
	binary.NativeEndian.PutUint32(ip[:], uint32(n>>16))
	return netip.AddrPortFrom(netip.AddrFrom4(ip), uint16(n)).String()
}
